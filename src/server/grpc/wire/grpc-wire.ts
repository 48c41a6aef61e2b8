// SPDX-License-Identifier: Apache-2.0
// A call of gRPC as a wire.

import { type ClientDuplexStream, status as GRPC, Metadata, type StatusObject } from '@grpc/grpc-js'
import { asOneBuffer, type Gathered } from '#base/binary/gathered'
import type { PlatformError } from '#base/error'
import type { ServerCall } from '../grpc-call.ts'
import { CallFailure } from './status.ts'
import type { CallerWire, ServedWire, Wire, WireListener } from './wire.ts'

class GrpcWire<Call extends ClientDuplexStream<Buffer, Buffer> | ServerCall> implements Wire {
  protected readonly call: Call
  /** Undefined once it was told its last. */
  protected listener: WireListener | undefined

  constructor(call: Call) {
    this.call = call
  }

  listen(listener: WireListener): void {
    this.listener = listener
    this.call.on('data', (message: Buffer) => this.listener?.onMessage(message))
    this.call.once('end', () => this.takeListener()?.onEnd())
  }

  write(message: Gathered, written: () => void): boolean {
    this.call.write(asOneBuffer(message), (error?: Error | null) => error == null && written())
    return false
  }

  pause(): void {
    this.call.pause()
  }

  resume(): void {
    this.call.resume()
  }

  end(): void {
    this.call.end()
  }

  protected takeListener(): WireListener | undefined {
    const { listener } = this
    this.listener = undefined
    return listener
  }
}

export class GrpcCallerWire extends GrpcWire<ClientDuplexStream<Buffer, Buffer>> implements CallerWire {
  constructor(call: ClientDuplexStream<Buffer, Buffer>, failureOf: (status: StatusObject) => PlatformError) {
    super(call)
    // A failure is told as the status. The same is also told as an error, which must have a listener.
    call.on('error', () => undefined)
    call.once('metadata', () => this.listener?.onAccepted?.())
    // What was written before a regular end may still wait for its reader.
    call.once('status', (status: StatusObject) => status.code === GRPC.OK || this.takeListener()?.onBreak(failureOf(status)))
  }

  cancel(): void {
    this.listener = undefined
    this.call.cancel()
  }
}

export class GrpcServedWire extends GrpcWire<ServerCall> implements ServedWire {
  constructor(call: ServerCall, broken: (reason: string) => PlatformError) {
    super(call)
    call.once('cancelled', () => this.takeListener()?.onBreak(broken('the caller is gone')))
  }

  accept(): void {
    this.call.sendMetadata(new Metadata())
  }

  fail(error: PlatformError): void {
    this.listener = undefined
    this.call.emit('error', new CallFailure(error))
  }
}
