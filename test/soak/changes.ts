// SPDX-License-Identifier: Apache-2.0
// Operations that change settings over existing data, and undo the changes.
import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'
import { eventually, until } from '../cluster/eventually.ts'
import { KEPT, TENANTS } from './configuration.ts'
import { RECOVERY } from './deployment.ts'
import { ctl, noFault, type Operation, read } from './operator.ts'

const LOCAL_STORAGE = [['storage=rocksdb'], ['model=independent'], ['replicas=1', 'copies=1']]
const EXTERNAL_STORAGE = ['storage=external', 'archive=lake']
const OVERRIDES = ['mqtt.inflight_max=37', 'mqtt.shared_policy=hash_topic', 'broker.coalesce=false', 'engine.scrub_rate=4MiB']

/** Moves the `moving` topics to another storage and back, so that the backlog of an offline consumer spans both handovers. */
export const changeStorage: Operation = async (soak, fault) => {
  const move = async (tenant: string, storage: readonly string[], during: typeof fault): Promise<void> => {
    const startMs = Date.now()
    const command = ['topic-settings', 'put', 'moving', 'filter=moving/#', ...storage, '--tenant', tenant]
    await ctl(soak, soak.deployment.stable('broker'), during, ...command)
    await eventually(async () => {
      const { data } = await read<{ data: { state: string; completedAt: string }[] }>(soak, `/handovers?tenant=${tenant}`)
      const isDone = data.every(({ state }) => state === 'ordered') && data.some(({ completedAt }) => Date.parse(completedAt) > startMs)
      assert.ok(isDone, `the handover of ${tenant} has not completed: ${JSON.stringify(data)}`)
    }, RECOVERY)
  }
  await soak.traffic.disconnect(0.5)
  const faulted = fault()
  await Promise.all(
    TENANTS.map(async (tenant) => {
      const storage = soak.random.pick(tenant === 'default' ? [...LOCAL_STORAGE, EXTERNAL_STORAGE] : LOCAL_STORAGE)
      await soak.traffic.inFlight()
      await move(tenant, storage, () => faulted)
      await soak.traffic.progress()
      await move(tenant, ['storage=segment'], noFault)
    }),
  )
}

/** Overrides keys on all nodes, one of which may be down, and rolls the change back. */
export const changeSettings: Operation = async (soak, fault) => {
  const { deployment, traffic } = soak
  const untilApplied = async (inflightMax: number): Promise<void> => {
    for (const node of deployment.nodes)
      await eventually(async () => {
        const { data } = (await (await node.login()).ask('GET', '/config')) as { data: { path: string; value: string }[] }
        assert.equal(Number(data.find(({ path }) => path === 'mqtt.inflight_max')?.value), inflightMax, `${node.name} missed a change`)
      }, RECOVERY)
  }
  await ctl(soak, deployment.stable('broker'), fault, 'config', 'set', ...OVERRIDES)
  await untilApplied(37)
  await traffic.verify()
  await ctl(soak, deployment.stable('broker'), noFault, 'config', 'rollback', '0')
  await untilApplied(1024)
}

/** Deletes the entry that keeps the `kept` topics. Until that is undone, only the hold protects the backlogs from expiring. */
export const undoMistake: Operation = async (soak, fault) => {
  const broker = soak.deployment.stable('broker')
  const heldBy = async (): Promise<string | undefined> =>
    (await read<{ limits: { heldBy?: string }[] }>(soak, '/topics/kept%2F0/explain')).limits.find((limit) => limit.heldBy)?.heldBy
  await soak.traffic.disconnect(1)
  await ctl(soak, broker, noFault, 'topic-settings', 'delete', KEPT.name)
  await Promise.all([fault(), pause(KEPT.expiryMs)])
  await soak.traffic.verify()
  await ctl(soak, broker, noFault, 'changes', 'undo', await until(heldBy, RECOVERY))
  await until(async () => (await heldBy()) === undefined, RECOVERY)
}
