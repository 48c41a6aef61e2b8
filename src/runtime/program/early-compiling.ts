// SPDX-License-Identifier: Apache-2.0
// Has V8 optimize a function after about a thousand calls instead of four thousand. Most code on the way of a message runs once for each batch, so a node with light traffic
// would run it for minutes at half the speed (D-116).
import { setFlagsFromString } from 'node:v8'

/** Bytes of bytecode that a function runs through before V8 looks at it. A quarter of the usual. */
const BUDGET = 16_384

/** For a node that has started: the code of the start is not worth it. Only the V8 of Node.js 20 has this flag; later ones count calls, and would complain. */
export function compileEarly(): void {
  if (process.versions.v8.startsWith('11.')) setFlagsFromString(`--interrupt-budget=${BUDGET}`)
}
