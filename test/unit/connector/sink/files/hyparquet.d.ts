// SPDX-License-Identifier: Apache-2.0
// The reader that comes with the writer of Parquet files.
declare module 'hyparquet' {
  export function parquetReadObjects(options: {
    readonly file: ArrayBuffer
    readonly utf8: boolean
    readonly columns?: readonly string[]
    readonly parsers?: { stringFromBytes(bytes: Uint8Array): unknown }
  }): Promise<readonly Readonly<Record<string, unknown>>[]>
}
