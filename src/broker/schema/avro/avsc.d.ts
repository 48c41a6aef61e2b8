// SPDX-License-Identifier: Apache-2.0
// The part of avsc 5.7.9 that is used here, for working trees that were installed before the package was needed.

declare module 'avsc' {
  namespace avsc {
    class Type {
      static forSchema(schema: unknown, options?: { readonly registry: object }): Type
      /** Throws when what `writer` describes can't be read as this type. */
      createResolver(writer: Type): unknown
      toBuffer(value: unknown): Buffer
      readonly typeName: string
      readonly name?: string
      readonly fields?: readonly { readonly name: string; readonly type: Type }[]
      readonly symbols?: readonly string[]
      readonly types?: readonly Type[]
      readonly size?: number
      readonly itemsType?: Type
      readonly valuesType?: Type
    }
  }
  export = avsc
}
