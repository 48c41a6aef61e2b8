// SPDX-License-Identifier: Apache-2.0
// A snapshot travels as parts: a header, chunks with a CRC each, and a trailer with the total size and SHA-256. Peers that cannot resume
// (resumable-snapshot.ts) exchange the parts in one gRPC call.
import { createHash } from 'node:crypto'
import type { ClientDuplexStream, StatusObject } from '@grpc/grpc-js'
import { status as GRPC } from '@grpc/grpc-js'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import { malformed } from '#contract/proto/message-codec'
import { decodeSnapshotPart, encodeSnapshotChunk, encodeSnapshotEnd, encodeSnapshotHeader } from './peer-codec.ts'
import { failureOf } from './status.ts'

type OutgoingStream = ClientDuplexStream<Buffer, Buffer>

export async function* snapshotParts(header: Buffer, chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void> {
  const digest = createHash('sha256')
  let size = 0
  yield encodeSnapshotHeader(header)
  for await (const chunk of chunks) {
    digest.update(chunk)
    size += chunk.length
    yield encodeSnapshotChunk(chunk)
  }
  yield encodeSnapshotEnd(size, digest.digest())
}

/** Resolves when the receiver has accepted the snapshot. Rejects with the receiver's error, `unreachable` or an error from `parts`. */
export async function sendSnapshot(stream: OutgoingStream, to: NodeId, parts: AsyncIterable<Buffer>): Promise<void> {
  const end = endOf(stream, to)
  // The stream may end while a chunk is awaited. The next write observes the rejection.
  end.catch(() => undefined)
  try {
    // Until the receiver responds, grpc-js would buffer every write.
    await Promise.race([headersReceived(stream), end.then(refuseEarlyEnd)])
    for await (const part of parts) await write(stream, part, end)
  } catch (error) {
    stream.cancel()
    throw error
  }
  stream.end()
  await end
}

/** Reads the header. Iterating `chunks` throws if the stream breaks or fails verification. */
export async function receiveSnapshot(
  parts: AsyncIterable<Buffer>,
): Promise<{ readonly header: Buffer; readonly chunks: AsyncIterable<Buffer> }> {
  const messages = parts[Symbol.asyncIterator]()
  const first = await nextPart(messages)
  if (first.kind !== 'header') throw malformed('a snapshot does not begin with its header')
  return { header: first.header, chunks: chunksOf(messages) }
}

async function* chunksOf(messages: AsyncIterator<Buffer>): AsyncIterable<Buffer> {
  const digest = createHash('sha256')
  let size = 0
  for (;;) {
    const part = await nextPart(messages)
    switch (part.kind) {
      case 'chunk':
        digest.update(part.data)
        size += part.data.length
        yield part.data
        break
      case 'end':
        if (part.size === size && digest.digest().equals(part.digest)) return
        throw new PlatformError(ERROR_CODES.invalid, 'size or digest mismatch in a received snapshot', { detail: { size } })
      default:
        throw malformed('a snapshot has a second header')
    }
  }
}

async function nextPart(messages: AsyncIterator<Buffer>): Promise<ReturnType<typeof decodeSnapshotPart>> {
  const { done, value } = await messages.next().catch((cause: unknown) => {
    throw broken(cause)
  })
  if (done !== true) return decodeSnapshotPart(value)
  throw broken(undefined)
}

const broken = (cause: unknown): PlatformError =>
  new PlatformError(ERROR_CODES.unreachable, 'the snapshot stream broke before its end', { cause })

const headersReceived = (stream: OutgoingStream): Promise<void> => new Promise((resolve) => stream.once('metadata', () => resolve()))

function endOf(stream: OutgoingStream, to: NodeId): Promise<void> {
  return new Promise((resolve, reject) => {
    // Every outcome arrives as 'status'. Failures are also emitted as 'error', which needs a listener.
    stream.on('error', () => undefined)
    stream.once('status', (status: StatusObject) => {
      if (status.code === GRPC.OK) resolve()
      const text = `the snapshot stream to node ${to} broke: ${status.details}`
      reject(failureOf(status) ?? new PlatformError(ERROR_CODES.unreachable, text, { detail: { node: to } }))
    })
    stream.resume()
  })
}

/** Resolves when the next message may be written. Rejects if the stream has ended. */
async function write(stream: OutgoingStream, message: Buffer, end: Promise<void>): Promise<void> {
  const written = new Promise<void>((resolve) => stream.write(message, () => resolve()))
  await Promise.race([written, end.then(refuseEarlyEnd)])
}

function refuseEarlyEnd(): never {
  throw new PlatformError(ERROR_CODES.unreachable, 'the receiver ended the snapshot stream early')
}
