// SPDX-License-Identifier: Apache-2.0
// What the sink uses of the driver of MongoDB. The package is optional, and the sources compile without it.
declare module 'mongodb' {
  type Document = Readonly<Record<string, unknown>>
  export interface Db {
    command(document: Document, options?: Document): Promise<Document>
  }
  export class MongoClient {
    constructor(url: string, options: Document)
    on(event: string, listener: () => void): this
    connect(): Promise<this>
    /** Without a name, the database of the address. */
    db(name?: string): Db
    close(): Promise<void>
  }
  export const BSON: {
    readonly Double: new (value: number) => unknown
    /** Throws instead of rounding. */
    readonly Decimal128: { fromString(text: string): unknown }
    readonly EJSON: {
      serialize(value: unknown, options: { readonly relaxed: boolean }): unknown
      /** Values that JSON does not have stand in it as objects: {"$date": "2026-01-31T09:30:00.000Z"}. */
      deserialize(value: Document): unknown
    }
  }
}
