// SPDX-License-Identifier: Apache-2.0
// Makes V8 optimize functions after about 1,000 calls instead of 4,000. Most of the publish path runs once per batch, so under light
// traffic it would stay unoptimized, at half speed, for minutes (D-116).
import { setFlagsFromString } from 'node:v8'

/** Bytecode executed before V8 considers optimizing a function: a quarter of the default. */
const BUDGET = 16_384

/** Call after startup, whose code is not worth optimizing. Only the V8 of Node.js 20 has this flag. */
export function compileEarly(): void {
  if (process.versions.v8.startsWith('11.')) setFlagsFromString(`--interrupt-budget=${BUDGET}`)
}
