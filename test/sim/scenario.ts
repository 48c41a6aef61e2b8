// SPDX-License-Identifier: Apache-2.0
// Chooses the scenarios that a command runs. A scenario is a script, or a named set of fixed choices of a simulation, such as its
// configuration, workload or fault mix. The seed decides the rest.

/** One in this many seeds also runs a scenario. */
const SCENARIO_SHARE = 3

export interface SeedRange {
  readonly from: number
  readonly count: number
  /** Selects the scenario of this name, or else all whose names contain it. Each runs with every seed, and nothing else does. */
  readonly scenario?: string | undefined
}

export interface Run {
  readonly seed: number
  /** A scenario's full name. */
  readonly scenario?: string
}

export class UnknownScenario extends Error {}

export function selectScenarios(names: readonly string[], part: string): readonly string[] {
  const selected = names.includes(part) ? [part] : names.filter((name) => name.includes(part))
  if (selected.length > 0) return selected
  throw new UnknownScenario(
    `no scenario matches '${part}'. This simulation has${names.length === 0 ? ' none' : `:\n  ${names.join('\n  ')}`}`,
  )
}

/** The runs of a simulation whose scenarios have these names. */
export function* runsOf({ from, count, scenario: part }: SeedRange, names: readonly string[] = []): Generator<Run> {
  const selected = part === undefined ? undefined : selectScenarios(names, part)
  for (let seed = from; seed < from + count; seed++) {
    if (selected === undefined) yield { seed }
    const added = seed % SCENARIO_SHARE === 0 ? names[(seed / SCENARIO_SHARE) % names.length] : undefined
    for (const scenario of selected ?? (added === undefined ? [] : [added])) yield { seed, scenario }
  }
}

/** The entry of a table of scenarios that a run names, if it names one. */
export function scenarioIn<Scenario>(table: Readonly<Record<string, Scenario>>, name: string | undefined): Scenario | undefined {
  if (name !== undefined && !Object.hasOwn(table, name)) throw new UnknownScenario(`no scenario is named '${name}'`)
  return name === undefined ? undefined : table[name]
}

export const shellWord = (word: string): string => (/^[\w-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`)

/** The options that repeat a run of the same simulation. */
export const runFlags = ({ seed, scenario }: Run): string =>
  `${scenario === undefined ? '' : `--story ${shellWord(scenario)} `}--seed ${seed}`
