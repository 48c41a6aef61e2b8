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
}
