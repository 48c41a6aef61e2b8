// SPDX-License-Identifier: Apache-2.0
// The part of ajv 8.20.0 that is used here, for working trees that were installed before the package was needed.

declare module 'ajv' {
  export interface Options {
    readonly strict: false
    readonly logger: false
    readonly code: { readonly regExp: ((pattern: string) => { test(text: string): boolean }) & { readonly code: string } }
    readonly formats: Readonly<Record<string, (text: string) => boolean>>
    readonly meta?: false
    readonly validateSchema?: false
  }

  export interface ValidateFunction {
    (value: unknown): boolean
    readonly errors?: readonly {
      /** A JSON pointer: '/temp'. */
      readonly instancePath: string
      readonly message?: string
      readonly params: Readonly<Record<string, unknown>>
    }[]
  }

  export class Ajv {
    constructor(options: Options)
    removeKeyword(keyword: string): this
    addKeyword(definition: {
      readonly keyword: string
      readonly type?: 'array'
      readonly schemaType?: 'boolean'
      /** It is looked at before this one. */
      readonly before?: string
      readonly errors?: false
      readonly validate: (schema: unknown, value: unknown) => boolean
    }): this
    /** Throws when it is none. */
    validateSchema(schema: object, throwOrLogError: true): boolean
    addSchema(schema: object, address: string): unknown
    compile(schema: object): ValidateFunction
  }
}

declare module 'ajv/dist/2019.js' {
  export { Ajv as Ajv2019 } from 'ajv'
}

declare module 'ajv/dist/2020.js' {
  export { Ajv as Ajv2020 } from 'ajv'
}
