// SPDX-License-Identifier: Apache-2.0
// Users' JSON as values that keep the digits of every number.

/** A number that a double would not write back as it was read: `21.0`, `9007199254740993`, `12E45678`. */
export class ExactNumber {
  /** A number in the syntax of JSON. */
  readonly text: string

  constructor(text: string) {
    this.text = text
  }

  toString(): string {
    return this.text
  }
}

export type Value = null | boolean | string | number | ExactNumber | readonly Value[] | ValueObject

export interface ValueObject {
  readonly [key: string]: Value
}

/** By class, so that a payload cannot forge one. */
export const isExactNumber = (value: unknown): value is ExactNumber => value instanceof ExactNumber

export function isValueObject(value: unknown): value is ValueObject {
  if (typeof value !== 'object' || value === null) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null
}
