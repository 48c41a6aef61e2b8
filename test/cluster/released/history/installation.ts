// SPDX-License-Identifier: Apache-2.0
// Takes a standalone node through a history of releases, with the workloads of two tenants.
import assert from 'node:assert/strict'
import { FLOOR_RELEASE } from '#base/compatibility/releases'
import { Seeded } from '../../../fuzz/seeded.ts'
import { ctl } from '../../amqp/admin-calls.ts'
import { ConnectorApi, PASSWORD } from '../../connector-api.ts'
import { eventually, until } from '../../eventually.ts'
import { metric } from '../../process-figures.ts'
import { chooseListeners, listenerSettings } from '../../protocol-traffic.ts'
import { ServerProcess, type TestScope, temporaryDirectory } from '../../server-process.ts'
import type { Endpoint } from './endpoint.ts'
import type { Finding } from './ledger.ts'
import { replay } from './mqtt-clients.ts'
import { executableOf, type ReleaseName } from './releases.ts'
import { ARCHIVED_ROOT, configWith, drawTopics, ORDERED_ROOT, SPARKPLUG_ROOT, TENANT, type Topic, tenantTopics } from './topics.ts'
import { Workload } from './workload.ts'

/** One run of the node's process. */
export interface Phase {
  readonly release: ReleaseName
  /** Whether the start of this phase may reorder Sparkplug topics, as 0.3.0 does after 0.2.0. */
  readonly reordersSparkplug?: boolean
  readonly finalizes?: boolean
}

export interface History {
  readonly phases: readonly [Phase, ...Phase[]]
  readonly settings?: readonly string[]
  /** Selects the MQTT topics that are left out. */
  readonly omits?: (topic: Topic) => boolean
}

const SETTINGS = [`admin.password=${PASSWORD}`, 'kafka.plain_without_tls=true', 'engine.retention.check_interval=1s']
const USER = { username: 'ann', password: 'secret of ann' }

/** A tenant's workload, and where it reaches the running node. */
interface Tenant {
  readonly workload: Workload
  readonly at: Endpoint
}

async function assertRollback({ httpPort }: ServerProcess, isFinal: boolean): Promise<void> {
  const status = await ctl(httpPort, 'cluster', 'upgrade-status')
  assert.ok(status.includes(isFinal ? 'No upgrade is pending' : `rollback to ${FLOOR_RELEASE.name} is possible`), status)
}

/** Resolves when the topics under `root` have moved to ordered stripes. */
async function untilHandedOver(api: ConnectorApi, root: string): Promise<void> {
  await eventually(async () => {
    const { data } = (await api.ask('GET', '/handovers')) as { data: { filters: string[]; state: string }[] }
    assert.ok(
      data.some(({ filters, state }) => state === 'ordered' && filters.includes(`${root}/#`)),
      JSON.stringify(data),
    )
  })
}

/** Retention removes the archived topic's local copy in the background. */
async function untilReadFromArchive(node: ServerProcess, { ledger }: Workload): Promise<void> {
  const isArchived = async (): Promise<boolean> => {
    await replay({ mqtt: node.port }, ledger, 'of the archive', [`${ARCHIVED_ROOT}/#`])
    return (await metric(node, 'robustmq_archive_pieces_total{from="archive"}')) > 0
  }
  await until(isArchived, { intervalMs: 1000 })
}

/** Returns the differences between what was sent and what each reader got. */
export async function runHistory(scope: TestScope, { phases, settings = [], omits }: History, seed: number): Promise<readonly Finding[]> {
  const random = new Seeded(seed)
  const drawn = drawTopics(random)
  const topics = { ...drawn, mqtt: drawn.mqtt.filter((topic) => !omits?.(topic)) }
  const listeners = await chooseListeners()
  const options = {
    context: scope,
    directory: temporaryDirectory(scope),
    config: configWith(temporaryDirectory(scope)),
    settings: [...SETTINGS, ...settings, ...listenerSettings(listeners)],
  }
  // Each tenant has a generator of its own, because they run concurrently.
  const main = new Workload(undefined, topics, new Seeded(random.below(2 ** 32)))
  const other = new Workload(TENANT, tenantTopics(topics), new Seeded(random.below(2 ** 32)))
  const hasKeysFromStart = phases[0].release !== '0.2.0'
  if (hasKeysFromStart) for (const workload of [main, other]) workload.orderedRoots.add(SPARKPLUG_ROOT)
  let isFinal = false

  for (const [index, phase] of phases.entries()) {
    const node = await ServerProcess.start({ ...options, executable: executableOf(phase.release) })
    const api = await ConnectorApi.login(node.httpPort)
    const anonymous = { scope, mqtt: node.port, ...listeners }
    const tenants: readonly Tenant[] = [
      { workload: main, at: anonymous },
      { workload: other, at: { ...anonymous, login: { userName: `${TENANT}+${USER.username}`, password: USER.password } } },
    ]
    const inEach = (work: (workload: Workload, at: Endpoint) => Promise<void>) =>
      Promise.all(tenants.map(({ workload, at }) => work(workload, at)))
    const publishLive = () => inEach((workload, at) => workload.publishLive(at))
    for (const workload of [main, other]) {
      workload.ledger.step = `phase ${index} on ${phase.release}`
      if (phase.reordersSparkplug) workload.excuseSparkplugDisorder()
    }
    if (index === 0) {
      await eventually(() => api.ask('POST', `/users?tenant=${TENANT}`, USER))
      await inEach((workload, at) => workload.create(at, phases.length))
    }

    await publishLive()
    if (phase.release === 'today') await assertRollback(node, isFinal)
    if (phase.finalizes) {
      await Promise.all([ctl(node.httpPort, 'cluster', 'finalize'), publishLive()])
      await assertRollback(node, true)
      isFinal = phase.release === 'today'
    }
    if ((phase.finalizes || phase.release === 'today' || hasKeysFromStart) && !main.orderedRoots.has(ORDERED_ROOT)) {
      await api.ask('PUT', '/topic-settings/ordered', { settings: { filter: `${ORDERED_ROOT}/#`, order_by: [2] } })
      const moved = [SPARKPLUG_ROOT, ORDERED_ROOT].filter((root) => !main.orderedRoots.has(root))
      await Promise.all([publishLive(), ...moved.map((root) => untilHandedOver(api, root))])
      for (const root of moved) main.orderedRoots.add(root)
      await publishLive()
    }
    await inEach((workload, at) => workload.read(at, index))

    if (index === phases.length - 1) {
      await untilReadFromArchive(node, main)
    } else {
      await inEach((workload, at) => workload.publish(at))
      await inEach((workload, at) => workload.publishDelayed(at))
    }
    const isCrash = random.once(2)
    if (isCrash) await node.kill()
    else assert.equal(await node.stop(), 0, `${main.ledger.step} did not stop cleanly:\n${node.stderr}`)
    for (const { ledger } of [main, other]) ledger.nodeEnded(isCrash)
  }
  return [main, other].flatMap(({ ledger }) => ledger.findings())
}
