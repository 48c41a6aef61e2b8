// SPDX-License-Identifier: Apache-2.0
// Declares the used part of an optional package, so that the project compiles without it.
declare module 'hyparquet-writer' {
  export function parquetWriteBuffer(table: {
    readonly columnData: readonly {
      readonly name: string
      readonly type: string
      readonly data: readonly unknown[]
      readonly nullable?: boolean
    }[]
  }): ArrayBuffer

  export class ByteWriter {
    getBuffer(): ArrayBuffer
  }

  interface RowGroup {
    readonly columns: readonly object[]
    readonly num_rows: bigint
    readonly total_byte_size: bigint
    readonly total_compressed_size: bigint
  }

  export class ParquetWriter {
    readonly row_groups: RowGroup[]
    num_rows: bigint
    constructor(options: { readonly writer: ByteWriter; readonly schema: readonly object[] })
    write(options: {
      readonly columnData: readonly { readonly name: string; readonly data: readonly unknown[]; readonly encoding?: 'PLAIN' }[]
      readonly rowGroupSize: number
    }): void
    finish(): void
  }
}
