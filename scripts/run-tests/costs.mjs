// SPDX-License-Identifier: Apache-2.0
// What each unit takes on two cores, as [seconds, CPU seconds] in test/costs.json. Costs decide order, shards and timeouts, never results.
import { readFileSync, writeFileSync } from 'node:fs'

const FILE = new URL('../../test/costs.json', import.meta.url)
const COSTS = JSON.parse(readFileSync(FILE, 'utf8'))
/** Tests without nodes are listed only from this duration on. */
const LISTED_SECONDS_MIN = 2

const isSmall = (id) => /^test\/(unit|fuzz|script)\//.test(id)

export function costOf(id) {
  const [seconds, cpuSeconds] = COSTS[id] ?? (isSmall(id) ? [0.5, 0.5] : [120, 120])
  return { seconds, cpuSeconds }
}

/** Long enough for a much slower machine, and for the builds that a first run caches. */
export const timeoutOf = (id) => Math.round(240 + 4 * costOf(id).seconds)

/** Takes the costs of `results`, and drops the units that no longer exist. */
export function updateCosts(units, results) {
  for (const { unit, seconds, cpuSeconds } of results)
    COSTS[unit.id] = isSmall(unit.id) && seconds < LISTED_SECONDS_MIN ? undefined : [Math.ceil(seconds), Math.ceil(cpuSeconds)]
  const rows = units.filter(({ id }) => COSTS[id] !== undefined).map(({ id }) => `  ${JSON.stringify(id)}: [${COSTS[id].join(', ')}]`)
  writeFileSync(FILE, `{\n${rows.sort().join(',\n')}\n}\n`)
}
