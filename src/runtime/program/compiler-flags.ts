// SPDX-License-Identifier: Apache-2.0
// Tunes the optimizing compiler of Node.js 20 for the publish path (D-116).
import { setFlagsFromString } from 'node:v8'

/**
 * Bytecode executed before V8 considers optimizing a function: a quarter of the default, or about 1,000 calls. Most of the path runs
 * once per batch, so under light traffic it would stay unoptimized, at half speed, for minutes.
 */
const INTERRUPT_BUDGET = 16_384
/** Bytecode inlined into one function: 1.5 times the default. A message passes through many small functions, several per layer. */
const INLINING_BUDGET = 1400

/** Call after startup, whose code is not worth optimizing. Other versions of V8 keep their defaults. */
export function tuneCompiler(): void {
  if (!process.versions.v8.startsWith('11.')) return
  setFlagsFromString(`--interrupt-budget=${INTERRUPT_BUDGET}`)
  setFlagsFromString(`--max-inlined-bytecode-size-cumulative=${INLINING_BUDGET}`)
}
