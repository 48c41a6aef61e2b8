// SPDX-License-Identifier: Apache-2.0
// Measures one workload: the server's CPU time per unit, without its idle CPU time.
import assert from 'node:assert/strict'
import { until } from '../../cluster/eventually.ts'
import { inScope } from '../table/scope.ts'
import type { Prepare, Round, Workload } from './operation.ts'
import type { Server } from './server.ts'

export interface Plan {
  readonly size: number
  /** With 0 there is no warm-up. */
  readonly warmUpMs: number
  /** With 0, one round only shows that the workload works. */
  readonly durationMs: number
  /** Runs further rounds under a profiler, after the measurement. */
  readonly profile?: ((work: () => Promise<unknown>) => Promise<void>) | undefined
}

/** Covers the slowest fixture, a thousand tenants. */
const TIMEOUT_MS = 200_000
const STRETCH_MAX = 3

/** Resolves with microseconds per unit. */
export const measure = (server: Server, prepare: Prepare<never>, { size, warmUpMs, durationMs, profile }: Plan): Promise<number> =>
  inScope((scope) => {
    const attempt = async (): Promise<number> => {
      const workload = await (prepare as Prepare)({ server, size, scope })
      const step = (): Promise<number> => (typeof workload === 'function' ? workload() : workload.before().then(workload.round))
      if (warmUpMs > 0) await repeat(server, step, warmUpMs)
      const cost = await costOf(server, workload, durationMs)
      if (typeof workload === 'function') await profile?.(() => repeat(server, workload, 2 * durationMs))
      else if (profile !== undefined) await workload.before().then(() => profile(workload.round))
      return cost
    }
    return until(attempt, { what: 'the workload hangs', timeoutMs: TIMEOUT_MS + 4 * (warmUpMs + durationMs) })
  })

/** Time without a core does not count. On a busy machine, a few rounds would otherwise be charged with all background work. */
async function repeat({ cpu }: Server, round: Round, durationMs: number): Promise<number> {
  const [startMs, starvedMs] = [performance.now(), cpu.starvedMs]
  const isOver = (elapsedMs: number): boolean =>
    elapsedMs >= durationMs && (elapsedMs >= STRETCH_MAX * durationMs || elapsedMs - (cpu.starvedMs - starvedMs) >= durationMs)
  let units = 0
  do units += await round()
  while (!isOver(performance.now() - startMs))
  return units
}

async function costOf(server: Server, workload: Workload, durationMs: number): Promise<number> {
  const { cpu } = server
  const settle = async (): Promise<number> => (durationMs > 0 ? cpu.settle() : 0)
  let spentUs = 0
  const metered = async (round: Round): Promise<number> => {
    const idleBefore = await settle()
    const [startUs, startMs] = [cpu.totalUs, performance.now()]
    const units = await round()
    const idle = Math.min(idleBefore, await settle())
    spentUs += cpu.totalUs - startUs - idle * (performance.now() - startMs)
    return units
  }
  const units =
    typeof workload === 'function'
      ? await metered(() => repeat(server, workload, durationMs))
      : await repeat(server, () => workload.before().then(() => metered(workload.round)), durationMs)
  assert.ok(units > 0, 'the workload did nothing')
  return spentUs / units
}
