// SPDX-License-Identifier: Apache-2.0
// Compares the CPU time of two builds. Both run on the same core and take turns several times a second, so a change of the machine's
// speed affects them alike. Under simultaneous load they would saturate the core, and the slower one would hide its loss in larger
// batches. What remains is the luck of each process in JIT compilation and heap layout, which rounds with new processes average out.
//
//   npm run bench:paired -- [--beside EXECUTABLE] [--plant PERCENT] [--rounds COUNT] [--warm-up STEPS] [--steps STEPS] [--list]
// [PART-OF-A-WORKLOAD ...]
//
// Without --beside, the build is compared with itself. --plant makes it waste that much CPU time, to check the method.
import { writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { EXECUTABLE, type TestScope, temporaryDirectory } from '../../cluster/server-process.ts'
import { BUILDS, type Build, Contenders } from '../table/contenders.ts'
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
    'warm-up': { type: 'string', default: '24' },
    steps: { type: 'string', default: '40' },
    list: { type: 'boolean', default: false },
  },
})

/** Returns an executable that runs this build, and spins for `percent` of the CPU time that the build uses. */
function withPlantedLoss(scope: TestScope, percent: number): string {
  const path = join(temporaryDirectory(scope), 'slower.cjs')
  const program = `
    const usedUs = () => Object.values(process.cpuUsage()).reduce((user, system) => user + system)
    let sinceUs = 0
    setInterval(() => {
      const endUs = usedUs() + ((usedUs() - sinceUs) * ${percent}) / 100
      do sinceUs = usedUs()
      while (sinceUs < endUs)
    }, 100).unref()
    require(${JSON.stringify(EXECUTABLE)})`
  writeFileSync(path, program)
  return path
}

/** The CPU time per operation of each build, in microseconds. */
async function measureRound(scope: TestScope, contenders: Contenders, workload: Workload, order: readonly Build[]): Promise<number[]> {
  const sides = await Promise.all(order.map(async (build) => ({ build, ...(await workload(scope, contenders, build)), count: 0, us: 0 })))
  for (let step = -Number(values['warm-up']); step < Number(values.steps); step++) {
    if (step === 0) for (const side of sides) Object.assign(side, { count: 0, us: spentUs(side) })
    for (const side of sides) side.count += await side.step()
  }
  return BUILDS.flatMap((build) => sides.filter((side) => side.build === build).map((side) => (spentUs(side) - side.us) / side.count))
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

async function compare(scope: TestScope, workloads: readonly [string, Workload][]): Promise<void> {
  const ownBuild = values.plant === undefined ? EXECUTABLE : withPlantedLoss(scope, Number(values.plant))
  const contenders = new Contenders(resolve(values.beside), [], ownBuild)
  scope.after(() => contenders.stop())
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void contenders.stop().finally(() => process.exit(1)))
  console.log('| workload | CPU µs each | other build | difference %, with 95 % interval | rounds |\n|---|---|---|---|---|')
  for (const [name, workload] of workloads) {
    const rounds: number[][] = []
    while (rounds.length < Number(values.rounds)) {
      const order = rounds.length % 2 === 0 ? BUILDS : BUILDS.toReversed()
      rounds.push(await inScope((round) => measureRound(round, contenders, workload, order)))
    }
    const costs = BUILDS.map((_, at) => Number(mean(rounds.map((round) => round[at] as number)).toPrecision(3)))
    const ratios = rounds.map(([own = 0, other = 0]) => Math.log(own / other))
    const difference = `${percent(mean(ratios))} ± ${(100 * marginOf(ratios)).toFixed(1)}`
    console.log(`| ${name} | ${costs.join(' | ')} | ${difference} | ${ratios.map(percent).join(' ')} |`)
  }
}

const chosen = Object.entries(WORKLOADS).filter(([name]) => positionals.length === 0 || positionals.some((part) => name.includes(part)))
if (values.list) for (const [name] of chosen) console.log(name)
else if (chosen.length > 0) await inScope((scope) => compare(scope, chosen))
else {
  console.error('no workload has such a name: --list shows them')
  process.exitCode = 2
}
