// SPDX-License-Identifier: Apache-2.0
// Implements Wire over a bidirectional gRPC call.

import { type ClientDuplexStream, status as GRPC, Metadata, type StatusObject } from '@grpc/grpc-js'
import { asOneBuffer, type Gathered } from '#base/binary/gathered'
import type { PlatformError } from '#base/error'
import type { ServerCall } from '../grpc-call.ts'
import { CallFailure } from './status.ts'
import type { ClientWire, ServerWire, Wire, WireListener } from './wire.ts'

class GrpcWire<Call extends ClientDuplexStream<Buffer, Buffer> | ServerCall> implements Wire {
  protected readonly call: Call
  /** Undefined after the final callback. */
  protected listener: WireListener | undefined

  constructor(call: Call) {
    this.call = call
  }

  listen(listener: WireListener): void {
    this.listener = listener
    this.call.on('data', (message: Buffer) => this.listener?.onMessage(message))
    // When its connection is lost, a server's call emits 'end' too, and 'cancelled' only later in the same turn.
    this.call.once('end', () => setImmediate(() => this.takeListener()?.onEnd()))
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

export class GrpcClientWire extends GrpcWire<ClientDuplexStream<Buffer, Buffer>> implements ClientWire {
  constructor(call: ClientDuplexStream<Buffer, Buffer>, failureOf: (status: StatusObject) => PlatformError) {
    super(call)
    // Every outcome arrives as 'status'. Failures are also emitted as 'error', which needs a listener.
    call.on('error', () => undefined)
    call.once('metadata', () => this.listener?.onAccepted?.())
    // After a normal end, unread messages may still be buffered.
    call.once('status', (status: StatusObject) => status.code === GRPC.OK || this.takeListener()?.onBreak(failureOf(status)))
  }

  cancel(): void {
    this.listener = undefined
    this.call.cancel()
  }
}

export class GrpcServerWire extends GrpcWire<ServerCall> implements ServerWire {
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
