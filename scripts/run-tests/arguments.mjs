// SPDX-License-Identifier: Apache-2.0
// What the command lines of both runners have in common.
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'

export function refuse(reason) {
  console.log(`${reason}\n0 passed, 1 failed`)
  process.exit(2)
}

/** Returns the options by name, the other arguments as `words`, the `cores` to fill, and the `seed` if TEST_SEED gives one. */
export function parseCommandLine(switches, strings) {
  const names = [...switches, ...strings, 'cores']
  const options = Object.fromEntries(names.map((name) => [name, { type: switches.includes(name) ? 'boolean' : 'string' }]))
  try {
    const { values, positionals } = parseArgs({ options, allowPositionals: true })
    const [cores, seed] = [Number(values.cores ?? availableParallelism()), process.env['TEST_SEED']]
    if (!(cores > 0)) refuse('--cores takes a positive number')
    if (seed !== undefined && !/^\d+$/.test(seed)) refuse('TEST_SEED must be a whole number')
    return { ...values, words: positionals, cores, seed: seed && Number(seed) }
  } catch (error) {
    return refuse(`${error.message}\nThe options are --${names.join(', --')}.`)
  }
}
