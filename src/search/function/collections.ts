// SPDX-License-Identifier: Apache-2.0
// Functions that build a string, list or map from others.
import { isValueObject } from '#base/value/value'
import { type CelFunction, type CelFunctions, integerArg, rangeArg, stringArg } from './cel-function.ts'

const replace: CelFunction = {
  overloads: ['string(string, string): string', 'string(string, string, dyn): string'],
  call([receiver, from, to, limit = -1], { budget }) {
    const [text, search, replacement, count] = [stringArg(receiver), stringArg(from), stringArg(to), Number(integerArg(limit))]
    budget.charge(text.length / (2 * search.length || 1) + (text.length * search.length) / 1024)
    // An empty string matches around every code point.
    const parts = search === '' ? ['', ...text, ''] : text.split(search)
    const kept = count < 0 ? [] : parts.splice(count + 1)
    budget.charge(((parts.length - 1) * replacement.length) / 8)
    return [parts.join(replacement), ...kept].join(search)
  },
}

const slice: CelFunction = {
  overloads: ['list(dyn, dyn): list', 'bytes(dyn, dyn): bytes'],
  call([whole, from, to], { budget }) {
    if (!Array.isArray(whole) && !(whole instanceof Uint8Array)) throw new TypeError('expected a list or bytes; strings have substring()')
    const start = rangeArg(from, 'the start', 0, whole.length)
    const end = rangeArg(to, 'the end', start, whole.length)
    if (whole instanceof Uint8Array) return whole.subarray(start, end)
    budget.charge(end - start)
    return whole.slice(start, end)
  },
}

const merge: CelFunction = {
  overloads: ['map(map): map'],
  call([first, second], { budget }) {
    if (!isValueObject(first) || !isValueObject(second)) throw new TypeError('expected two maps')
    budget.chargeKeys(first)
    budget.chargeKeys(second)
    return { ...first, ...second }
  },
}

export const COLLECTION_FUNCTIONS: CelFunctions = { replace, slice, merge }
