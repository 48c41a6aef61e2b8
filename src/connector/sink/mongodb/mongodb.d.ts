// SPDX-License-Identifier: Apache-2.0
// Declares the used part of the optional MongoDB driver, so that the project compiles without it.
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
      /** Reads Extended JSON, such as {"$date": "2026-01-31T09:30:00.000Z"}. */
      deserialize(value: Document): unknown
    }
  }
}
