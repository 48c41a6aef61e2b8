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

  export class ParquetWriter {
    constructor(options: { readonly writer: ByteWriter; readonly schema: readonly object[] })
    write(options: {
      readonly columnData: readonly { readonly name: string; readonly data: readonly unknown[] }[]
      readonly rowGroupSize: number
    }): void
    finish(): void
  }
}
