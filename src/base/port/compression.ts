// SPDX-License-Identifier: Apache-2.0
// Compression provided natively by the platform.

export interface Compression {
  /** The content of a gzip stream (RFC 1952). Throws invalid, and tooLarge as soon as the content exceeds `bytesMax`. */
  gunzip(bytes: Buffer, bytesMax: number): Buffer
  /** Like `gunzip`, for a zlib stream (RFC 1950). */
  inflate(bytes: Buffer, bytesMax: number): Buffer
  /** Favours speed over compression ratio. */
  gzip(bytes: Buffer): Buffer
  /** A raw deflate stream (RFC 1951) that may refer to `dictionary`. */
  deflateRaw(bytes: Buffer, dictionary: Buffer): Buffer
  /** Like `gunzip`, for the result of `deflateRaw`. */
  inflateRaw(bytes: Buffer, dictionary: Buffer, bytesMax: number): Buffer
  /** The content of one complete Zstandard frame. Undefined if the platform has no decoder, or its decoder fails for any reason. */
  tryUnzstd(frame: Buffer, bytesMax: number): Buffer | undefined
  /** `gunzip` off the event loop. */
  gunzipAsync(bytes: Buffer, bytesMax: number): Promise<Buffer>
  /** `gzip` off the event loop. */
  gzipAsync(bytes: Buffer): Promise<Buffer>
}
