// SPDX-License-Identifier: Apache-2.0
// Compares RobustMQ with the other installed brokers under typical workloads. Prints a table with ratios and goals;
// test/bench/README.md explains its rows.
//
//   npm run bench [-- [--rounds COUNT] [--seconds COUNT] [--beside EXECUTABLE] [--skip BROKER] [--goals FILE] [--check] [--list]
// [PART-OF-A-ROW ...]]
//
// With --check it fails when a goal is missed. Run that by hand on an idle machine: no test runs it.
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { messageOf } from '#base/error'
import { AMQP_ROWS } from './table/amqp-rows.ts'
import { CONNECTION_ROWS } from './table/connection-rows.ts'
import { Contenders } from './table/contenders.ts'
import { FLEET_ROWS } from './table/fleet-rows.ts'
import { KAFKA_ROWS } from './table/kafka-rows.ts'
import { BATCH_ROWS, NODE_ROWS, SCATTERED_ROWS } from './table/message-rows.ts'
import { OVERLOAD_ROWS } from './table/overload-rows.ts'
import { median, type Readings, type Row } from './table/row.ts'
import { WORKER_ROWS } from './table/worker-rows.ts'

interface Goal {
  /** A regular expression for the names of the rows that the goal applies to. */
  readonly rows: string
  readonly figure: string
  /** The baseline by which RobustMQ's figure is divided. Without one, the goal is absolute. */
  readonly beside?: string
  readonly most?: number
  readonly least?: number
}

const SECONDS = 2
const ROWS: readonly Row[] = [
  ...CONNECTION_ROWS,
  ...FLEET_ROWS,
  ...NODE_ROWS,
  ...SCATTERED_ROWS,
  ...BATCH_ROWS,
  ...AMQP_ROWS,
  ...KAFKA_ROWS,
  ...WORKER_ROWS,
  ...OVERLOAD_ROWS,
]

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '1' },
    seconds: { type: 'string' },
    skip: { type: 'string', multiple: true, default: [] },
    beside: { type: 'string' },
    goals: { type: 'string', default: fileURLToPath(new URL('../../../test/bench/goals.json', import.meta.url)) },
    check: { type: 'boolean', default: false },
    list: { type: 'boolean', default: false },
  },
})

const format = (value: number): string => value.toLocaleString('en', { maximumSignificantDigits: 3 })

/** Prints a line for each figure of a row, with the medians of the rounds. Returns how many goals are missed. */
function report(row: Row, rounds: readonly Readings[], goals: readonly Goal[]): number {
  const [[own, figures] = ['', {}], ...others] = rounds[0] ?? []
  let missed = 0
  for (const figure of Object.keys(figures)) {
    const valuesOf = (subject: string): number[] => rounds.map((readings) => readings.get(subject)?.[figure] ?? Number.NaN)
    // Message loss in any round counts, so the median must not hide it.
    const of = (subject: string): number => (figure === 'missing' ? Math.max(...valuesOf(subject)) : median(valuesOf(subject)))
    const subjects = others.map(([subject]) => subject).filter((subject) => !Number.isNaN(of(subject)))
    if (figure === 'missing' && [own, ...subjects].every((subject) => of(subject) === 0)) continue
    const ratioTo = (subject: string): string => (figure === 'missing' ? '' : ` (${format(of(own) / of(subject))}×)`)
    const verdicts = goals
      .filter((goal) => goal.figure === figure && new RegExp(goal.rows).test(row.name))
      .filter(({ beside }) => beside === undefined || subjects.includes(beside))
      .map(({ beside, least = 0, most }) => {
        const value = beside === undefined ? of(own) : of(own) / of(beside)
        const isMet = value >= least && value <= (most ?? Number.POSITIVE_INFINITY)
        if (!isMet) missed++
        const bound = most === undefined ? `≥ ${format(least)}` : `≤ ${format(most)}`
        return `${bound}${beside === undefined ? '' : `× ${beside}`}: ${isMet ? 'met' : 'MISSED'}`
      })
    const besides = subjects.map((subject) => `${subject} ${format(of(subject))}${ratioTo(subject)}`)
    console.log(`| ${row.name} | ${figure} | ${format(of(own))} | ${besides.join('; ')} | ${verdicts.join('; ')} |`)
  }
  return missed
}

async function main(rows: readonly Row[]): Promise<void> {
  const goals = JSON.parse(readFileSync(values.goals, 'utf8')) as readonly Goal[]
  const contenders = new Contenders(values.beside === undefined ? undefined : resolve(values.beside), values.skip)
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void contenders.stop().finally(() => process.exit(1)))
  const beganMs = performance.now()
  let missed = 0
  console.log('| row | figure | RobustMQ | beside (RobustMQ is so many times that) | goal |\n|---|---|---|---|---|')
  for (const row of rows) {
    try {
      const rounds: Readings[] = []
      while (rounds.length < Number(values.rounds))
        rounds.push(await row.measure(contenders, Number(values.seconds ?? row.seconds ?? SECONDS)))
      missed += report(row, rounds, goals)
    } catch (error) {
      console.log(`| ${row.name} | not measured: ${messageOf(error).split('\n')[0]} | | | |`)
      process.exitCode = 1
    }
    await contenders.endRow()
  }
  await contenders.stop()
  console.log(`\n${missed} goals missed; ${Math.round((performance.now() - beganMs) / 1000)} s`)
  if (values.check && missed > 0) process.exitCode = 1
}

const chosen = ROWS.filter(({ name }) => positionals.length === 0 || positionals.some((part) => name.includes(part)))
if (values.list) for (const { name } of chosen) console.log(name)
else if (chosen.length > 0) await main(chosen)
else {
  console.error('no row has such a name: --list shows them')
  process.exitCode = 2
}
