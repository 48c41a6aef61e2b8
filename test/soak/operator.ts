// SPDX-License-Identifier: Apache-2.0
// How the soak's operator runs the commands of the manual.
import { setTimeout as pause } from 'node:timers/promises'
import { messageOf } from '#base/error'
import { eventually } from '../cluster/eventually.ts'
import { RECOVERY } from './deployment.ts'
import type { Soak } from './faults.ts'
import type { SoakNode } from './node.ts'

/** Starts `fault` so that the two overlap. */
export type Operation = (soak: Soak, fault: () => Promise<void>) => Promise<void>

/** A command may fail while the fault lasts, and this often afterwards. */
const FAILURES_MAX = 3
const RETRY_MS = 5000

/** Runs `robustmq ctl` on `node` during the fault, and repeats it until it succeeds. */
export async function ctl({ scope }: Soak, node: SoakNode, fault: () => Promise<void>, ...words: readonly string[]): Promise<void> {
  scope.log(`ctl ${words.join(' ')}`)
  let isFaulty = true
  const repeat = async (): Promise<void> => {
    for (let failures = 0; ; await pause(RETRY_MS)) {
      try {
        return await node.command('ctl', ...words)
      } catch (error) {
        if (!isFaulty && ++failures > FAILURES_MAX) throw error
        scope.log(`  repeating after: ${messageOf(error).split('\n').at(-1)}`)
      }
    }
  }
  const faulted = fault().then(() => {
    isFaulty = false
  })
  await Promise.all([repeat(), faulted])
}

export async function read<Reply>({ deployment }: Soak, path: string): Promise<Reply> {
  return (await eventually(async () => (await deployment.stable('broker').login()).ask('GET', path), RECOVERY)) as Reply
}

export const noFault = async (): Promise<void> => {}
