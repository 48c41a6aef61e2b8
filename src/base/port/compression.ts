// SPDX-License-Identifier: Apache-2.0
// Compression that the platform has in native code.

export interface Compression {
  /** The content of a gzip stream (RFC 1952). Throws invalid, and tooLarge as soon as the content exceeds `bytesMax`. */
  gunzip(bytes: Buffer, bytesMax: number): Buffer
  /** A gzip stream of the bytes, made quickly rather than small. */
  gzip(bytes: Buffer): Buffer
  /** `gunzip` off the event loop. */
  gunzipAsync(bytes: Buffer, bytesMax: number): Promise<Buffer>
  /** `gzip` off the event loop. */
  gzipAsync(bytes: Buffer): Promise<Buffer>
}
