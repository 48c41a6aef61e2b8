// SPDX-License-Identifier: Apache-2.0
// Compares the CPU time of two builds. Both run on the same core and take turns many times a second, so a change of the machine's
// speed affects them alike. Under simultaneous load they would saturate the core, and the slower one would hide its loss in larger
// batches. What remains is the luck of each process in JIT compilation and heap layout, which rounds with new processes average out.
//
//   npm run bench:paired -- [--beside EXECUTABLE] [--plant PERCENT] [--rounds COUNT] [--list] [PART-OF-A-WORKLOAD ...]
//
// Without --beside, the build is compared with itself. --plant makes it waste that much CPU time, to check the method.

import { writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { EXECUTABLE, type TestScope, temporaryDirectory } from '../../cluster/server-process.ts'
import { BUILDS, type Build, Contenders } from '../table/contenders.ts'
import { median } from '../table/row.ts'
import { inScope } from '../table/scope.ts'
import { spentUs } from '../table/traffic.ts'
import { WORKLOADS, type Workload } from './workloads.ts'

/** Student's t for a two-sided 95 % interval, by degrees of freedom. */
const T_95 = [Number.NaN, 12.71, 4.3, 3.18, 2.78, 2.57, 2.45, 2.36, 2.31, 2.26, 2.23]

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    beside: { type: 'string', default: EXECUTABLE },
    plant: { type: 'string' },
    rounds: { type: 'string', default: '12' },
    list: { type: 'boolean', default: false },
  },
})

/** Returns a wrapper of `executable` that spins for `percent` of the CPU time that it uses. */
function withPlantedLoss(scope: TestScope, executable: string, percent: number): string {
  const path = join(temporaryDirectory(scope), 'slower.cjs')
  const program = `
    const usedUs = () => Object.values(process.cpuUsage()).reduce((user, system) => user + system)
    let sinceUs = 0
    setInterval(() => {
      const nowUs = usedUs()
      if (nowUs - sinceUs < 2000) return
      const endUs = nowUs + ((nowUs - sinceUs) * ${percent}) / 100
      do sinceUs = usedUs()
      while (sinceUs < endUs)
    }, 5).unref()
    require(${JSON.stringify(executable)})`
  writeFileSync(path, program)
  return path
}

/** A step's operations, and the CPU time since the build's previous step. */
interface Step {
  readonly count: number
  readonly us: number
}

type Round = Readonly<Record<Build, Step[]>>

async function measureRound(scope: TestScope, contenders: Contenders, workload: Workload, order: readonly Build[]): Promise<Round> {
  const sides = await Promise.all(order.map(async (build) => ({ build, ...(await workload(scope, contenders, build)), us: 0 })))
  const round: Round = { RobustMQ: [], 'other build': [] }
  const stepCount = sides[0]?.stepCount ?? 0
  for (let step = -stepCount; step < stepCount; step++)
    for (const side of sides) {
      const count = await side.step()
      const us = spentUs(side)
      if (step >= 0) round[side.build].push({ count, us: us - side.us })
      side.us = us
    }
  return round
}

const mean = (samples: readonly number[]): number => samples.reduce((sum, sample) => sum + sample, 0) / samples.length
const percent = (logRatio: number): string =>
  (100 * Math.expm1(logRatio)).toLocaleString('en', { signDisplay: 'always', minimumFractionDigits: 1, maximumFractionDigits: 1 })

/** Half the width of the mean's 95 % confidence interval. */
function marginOf(samples: readonly number[]): number {
  const freedom = samples.length - 1
  const variance = mean(samples.map((sample) => (sample - mean(samples)) ** 2)) / freedom
  return (T_95[Math.min(freedom, T_95.length - 1)] as number) * Math.sqrt(variance)
}

const costOf = (steps: readonly Step[]): number => mean(steps.map(({ us }) => us)) / mean(steps.map(({ count }) => count))
const logRatioOf = (own: readonly Step[], other: readonly Step[]): number => Math.log(costOf(own) / costOf(other))

/** Leaves out bursts such as JIT compilation, which makes it precise, but also rare real costs such as compaction. */
const typicalRatio = ({ RobustMQ: own, 'other build': other }: Round): number =>
  median(own.map((step, at) => logRatioOf([step], other.slice(at, at + 1))))
const totalRatio = (round: Round): number => logRatioOf(round.RobustMQ, round['other build'])
const summaryOf = (ratios: readonly number[]): string => `${percent(mean(ratios))} ± ${(100 * marginOf(ratios)).toFixed(1)}`

async function compare(scope: TestScope, workloads: readonly [string, Workload][]): Promise<void> {
  // The wrapper's timer has a cost of its own, so both builds get it.
  const wrapped = (executable: string, loss: number): string =>
    values.plant === undefined ? executable : withPlantedLoss(scope, executable, loss)
  const contenders = new Contenders(wrapped(resolve(values.beside), 0), [], wrapped(EXECUTABLE, Number(values.plant)))
  scope.after(() => contenders.stop())
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void contenders.stop().finally(() => process.exit(1)))
  console.log('| workload | CPU µs each | other build | total, % | median step, % | by round |\n|---|---|---|---|---|---|')
  for (const [name, workload] of workloads) {
    const rounds: Round[] = []
    while (rounds.length < Number(values.rounds)) {
      const order = rounds.length % 2 === 0 ? BUILDS : BUILDS.toReversed()
      rounds.push(await inScope((round) => measureRound(round, contenders, workload, order)))
    }
    const costs = BUILDS.map((build) => Number(costOf(rounds.flatMap((round) => round[build])).toPrecision(3)))
    const typical = rounds.map(typicalRatio)
    console.log(
      `| ${[name, ...costs, summaryOf(rounds.map(totalRatio)), summaryOf(typical), typical.map(percent).join(' ')].join(' | ')} |`,
    )
  }
}

const chosen = Object.entries(WORKLOADS).filter(([name]) => positionals.length === 0 || positionals.some((part) => name.includes(part)))
if (values.list) for (const [name] of chosen) console.log(name)
else if (chosen.length > 0) await inScope((scope) => compare(scope, chosen))
else {
  console.error('no workload has such a name: --list shows them')
  process.exitCode = 2
}
