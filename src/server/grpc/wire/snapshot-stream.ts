// SPDX-License-Identifier: Apache-2.0
// A snapshot travels as parts: a header, chunks with a CRC each, and a trailer with the total size and SHA-256.
import { createHash } from 'node:crypto'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { malformed } from '#contract/proto/message-codec'
import { decodeSnapshotPart, encodeSnapshotChunk, encodeSnapshotEnd, encodeSnapshotHeader } from './peer-codec.ts'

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
