// SPDX-License-Identifier: Apache-2.0
// The operations that a seed can lay over a workload.

import { must } from '#base/assert'
import { ERROR_CODES } from '#base/error-code'
import { withSettings } from '../cluster/broker/broker-configuration.ts'
import { SplitOperator } from '../stripe-split/split-operator.ts'
import { changeStorage } from './change-storage.ts'
import { type Operation, SPREAD_MS, type TopicDeletion } from './operation.ts'
import { restore } from './restore.ts'

const RETRY_MS = 500
/** Three replicas, and a node that takes over. */
const DRAIN_ENGINES = 4

/** Loses and repeats nothing. */
const split: Operation = {
  // Dedicated logs are not split.
  adapt: (drawn) => ({ ...drawn, settings: withSettings(drawn.settings, ['engine.default_model=shared']) }),
  run: async ({ cluster, admin, random }) => {
    const splits = new SplitOperator(cluster, random, SPREAD_MS)
    await admin.sleep(2 * SPREAD_MS)
    splits.stop()
    await admin.until(() => cluster.isServing && splits.isDone)
  },
}

/** Loses and repeats nothing. In half of the runs the node is taken back. */
const drain: Operation = {
  adapt: (drawn) => {
    const { layout, voters } = drawn
    if (layout === undefined) return { ...drawn, voters: Math.max(voters, DRAIN_ENGINES) }
    return layout.filter((roles) => roles.includes('engine')).length < DRAIN_ENGINES ? { ...drawn, layout: [...layout, ['engine']] } : drawn
  },
  run: async ({ cluster, admin, random, restores }) => {
    const order = { action: 'drain', node: random.pick(cluster.withRole('engine')).id } as const
    await admin.sleep(SPREAD_MS * random.fraction())
    // A restored node has no peers.
    const isLost = (): boolean => restores.length > 0
    const lost = admin.until(isLost)
    for (const step of random.chance(0.5) ? [order] : [order, { ...order, isUndone: true } as const])
      while (!isLost() && (await Promise.race([cluster.order(step), lost])) !== true) await admin.sleep(RETRY_MS)
  },
}

const deleteTopic: Operation = {
  run: async ({ cluster: { world, probe }, admin, random, workload, restores, untilCalm }) => {
    await admin.sleep(SPREAD_MS * (0.3 + random.fraction()))
    const topic = random.pick(workload.topics)
    const sentMs = world.nowMs
    let doneMs: number | undefined
    const deletion: TopicDeletion = {
      topic,
      keptAfterMs: Number.POSITIVE_INFINITY,
      get goneBeforeMs() {
        const isFinal = restores.every(({ fromMs, atMs }) => atMs < sentMs || (doneMs ?? fromMs) < fromMs)
        return doneMs !== undefined && isFinal ? sentMs : 0
      },
    }
    workload.onDeletion(deletion)
    const attempt = await admin.attempt('DELETE /topics/{topic}', { params: { topic } })
    if (attempt.kind === 'done' || attempt.error?.code === ERROR_CODES.notFound) doneMs = world.nowMs
    else await untilCalm()
    deletion.keptAfterMs = world.nowMs
    probe.reached(`operation.deleteTopic.${attempt.kind}`)
  },
}

/** Loses nothing, and repeats only what a lost connection does. Logins may fail until every node knows of the resumption. */
const suspendTenant: Operation = {
  needsTenant: true,
  run: async ({ cluster, admin, random }) => {
    const params = { name: admin.tenant }
    for (let left = random.range(1, 2); left > 0; left--) {
      await admin.sleep(SPREAD_MS * random.fraction())
      must(cluster.network.login, 'the clients of a tenant log in').mayBeRefused = true
      await admin.request('PUT /tenants/{name}/suspend', { params })
      await admin.sleep(random.pick([0, 300, 3_000]))
      await admin.request('DELETE /tenants/{name}/suspend', { params })
    }
  },
  finish: async ({ cluster, admin, untilCalm }) => {
    await admin.request('DELETE /tenants/{name}/suspend', { params: { name: admin.tenant } })
    await untilCalm()
    must(cluster.network.login, 'the clients of a tenant log in').mayBeRefused = false
  },
}

export const OPERATIONS = { split, drain, deleteTopic, suspendTenant, restore, changeStorage } as const

export type OperationName = keyof typeof OPERATIONS
