// SPDX-License-Identifier: Apache-2.0
// What sinks use of packages that are optional: the sources compile without them.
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
