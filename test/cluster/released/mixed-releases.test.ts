// SPDX-License-Identifier: Apache-2.0
// Three nodes with the default stripes run 0.2.0, 0.3.0 and this release side by side, although the first two hash topics differently
// (D-3301).
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Seeded } from '../../fuzz/seeded.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import type { TestScope } from '../server-process.ts'
import type { Backlog, MqttEndpoint } from './history/endpoint.ts'
import { Ledger } from './history/ledger.ts'
import { liveSubscriber, persistentSession, publishMqtt } from './history/mqtt-clients.ts'
import { executableOf, type ReleaseName, sparkplugRisksIn } from './history/releases.ts'
import { drawEdgeNode, SPARKPLUG_ROOT } from './history/topics.ts'

const DAY_SECONDS = 86_400

interface UpgradeStatus {
  readonly state: string
  readonly message: string
  readonly secondsLeft?: number
  readonly rollbackRisks: readonly string[]
}

/** A cluster that 0.2.0 has created, with MQTT clients on every node. */
class Site {
  readonly cluster: MetaCluster
  readonly #ledger: Ledger
  readonly #sparkplug: readonly string[]
  /** Enough for every memory log. */
  readonly #unstored = Array.from({ length: 12 }, (_, at) => `live/${at}`)
  readonly #backlogs = new Map<string, readonly Backlog<MqttEndpoint>[]>()
  #sparkplugEra = 0

  /** Creates offline sessions for each of `backlogs`. */
  static async start(scope: TestScope, backlogs: readonly string[]): Promise<Site> {
    const settings = ['roles=meta,broker,engine', `admin.password=${PASSWORD}`]
    const site = new Site(await MetaCluster.start(scope, { executable: executableOf('0.2.0'), settings }))
    await site.cluster.mustCtl('wait')
    for (const name of backlogs) await site.#createBacklog(name)
    return site
  }

  private constructor(cluster: MetaCluster) {
    const random = new Seeded(1)
    this.cluster = cluster
    this.#ledger = new Ledger('default', random)
    this.#sparkplug = [...drawEdgeNode(random), ...drawEdgeNode(random)].map(({ name }) => name)
  }

  async restart(release: ReleaseName, ...nodes: readonly number[]): Promise<void> {
    for (const node of nodes) {
      await this.cluster.process(node).stop()
      await (await this.cluster.spawn(node, undefined, executableOf(release))).untilReady()
      await this.cluster.mustCtl('wait')
    }
  }

  /** Later Sparkplug messages need not follow the earlier ones. */
  excuseSparkplugDisorder(): void {
    this.#sparkplugEra++
  }

  /** Each node in turn publishes at QoS 0, and to Sparkplug topics at QoS 1, to subscribers without wildcards on all nodes. */
  async exchange(step: string): Promise<void> {
    const ledger = this.#ledger
    const { nodes } = this.cluster
    const topics = [...this.#unstored, ...this.#sparkplug]
    ledger.step = step
    const subscribers = await Promise.all(nodes.map((node) => liveSubscriber(this.#at(node), ledger, `on node ${node}`, topics)))
    for (const node of nodes) {
      ledger.step = `${step}, through node ${node}`
      const publications = [...topics, ...topics, ...topics].map((topic) => {
        const isVolatile = this.#unstored.includes(topic)
        return {
          message: ledger.add({ source: 'mqtt', topic, sequence: `${this.#sparkplugEra} ${topic}`, isVolatile }),
          qos: isVolatile ? 0 : 1,
        }
      })
      await publishMqtt(this.#at(node), publications)
      await Promise.all(subscribers.map((subscriber) => subscriber.catchUp()))
    }
    await Promise.all(subscribers.map((subscriber) => subscriber.finish()))
    assert.deepEqual(ledger.findings(), [])
  }

  async readBacklogs(node: number, ...names: readonly string[]): Promise<void> {
    await Promise.all(names.flatMap((name) => this.#backlogs.get(name) ?? assert.fail(name)).map((backlog) => backlog.read(this.#at(node))))
    assert.deepEqual(this.#ledger.findings(), [])
  }

  async ask(node: number, method: string, path: string): Promise<unknown> {
    return await (await ConnectorApi.login(this.cluster.process(node).httpPort)).ask(method, path)
  }

  async assertUpgrade(node: number, state: string, rollbackTo: ReleaseName, sparkplugRisks: readonly string[]): Promise<UpgradeStatus> {
    const status = (await this.ask(node, 'GET', '/cluster/upgrade')) as UpgradeStatus
    assert.ok(status.message.includes(`rollback to ${rollbackTo} is possible`), status.message)
    assert.deepEqual([status.state, sparkplugRisksIn(status.rollbackRisks.join('\n'))], [state, sparkplugRisks])
    return status
  }

  async untilClusterVersion(version: number): Promise<void> {
    for (const node of this.cluster.nodes)
      await eventually(async () => assert.equal((await this.cluster.admin(node).members()).clusterVersion, version))
  }

  /** Finalizes the upgrade to this release, and exchanges messages before and after Sparkplug topics have moved to ordered stripes. */
  async finalize(): Promise<void> {
    await this.ask(1, 'POST', '/cluster/finalize')
    await this.exchange('finalizing')
    await this.untilClusterVersion(12)
    await eventually(
      async () => assert.match(JSON.stringify(await this.ask(1, 'GET', '/handovers')), /"spBv1\.0\/#"\],"state":"ordered"/),
      { intervalMs: 1000 },
    )
    await this.exchange('finalized')
  }

  async #createBacklog(name: string): Promise<void> {
    const sessions = [
      persistentSession(this.#ledger, `${name}, exact`, this.#sparkplug, 1),
      persistentSession(this.#ledger, `${name}, wildcard`, [`${SPARKPLUG_ROOT}/#`], 1),
    ]
    this.#backlogs.set(name, sessions)
    await Promise.all(sessions.map((session) => session.create(this.#at(1))))
  }

  #at(node: number): MqttEndpoint {
    return { mqtt: this.cluster.process(node).port }
  }
}

test('during a rolling upgrade from 0.2.0, messages reach the subscribers on both releases, in order', async (context) => {
  const site = await Site.start(context, ['on 0.2.0', 'at the end'])
  await site.exchange('0.2.0')
  for (const node of [1, 2]) {
    await site.restart('today', node)
    await site.exchange(`node ${node} upgraded`)
    await site.assertUpgrade(node, 'mixed', '0.2.0', [])
  }
  await site.readBacklogs(3, 'on 0.2.0')

  await site.restart('today', 3)
  await site.finalize()
  await site.readBacklogs(3, 'on 0.2.0', 'at the end')
})

test('a cluster settles on 0.3.0 first, whose leader then finalizes in the middle of the next upgrade', async (context) => {
  const site = await Site.start(context, ['rolled back', 'at the end'])
  const { cluster } = site
  await site.exchange('0.2.0')

  await site.restart('0.3.0', 1)
  await cluster.process(2).stop()
  const refused = await cluster.spawn(2)
  assert.equal(await refused.exited, 1)
  assert.match(refused.stderr, /in the middle of an earlier upgrade, with 0\.3\.0 on node 1 and 0\.2\.0 on nodes 2, 3/)
  await site.restart('0.2.0', 2)
  await site.restart('0.3.0', 2, 3)
  site.excuseSparkplugDisorder()
  await site.exchange('0.3.0')

  await site.restart('today', 3)
  await site.exchange('node 3 upgraded')
  await site.assertUpgrade(3, 'mixed', '0.3.0', ['only with 0.2.0'])

  // The countdown of 0.3.0 runs out: its leader finds the stored running time at a whole day.
  const [root] = await cluster.status(3)
  if (root?.leader === 3) await cluster.admin(3).transferLeadership(root.group, 1)
  await cluster.client().put(Buffer.from('upgrade-elapsed-ms'), Buffer.from(String(DAY_SECONDS * 1000)))
  await site.exchange('finalizing 0.3.0')
  await site.untilClusterVersion(11)
  await site.exchange('0.3.0 finalized')
  await site.assertUpgrade(3, 'mixed', '0.3.0', [])

  await site.restart('0.3.0', 3)
  await site.exchange('rolled back')
  await site.readBacklogs(3, 'rolled back')

  await site.restart('today', 1, 2, 3)
  await site.exchange('upgraded')
  const { secondsLeft = 0 } = await site.assertUpgrade(1, 'unfinalized', '0.3.0', [])
  assert.ok(secondsLeft > DAY_SECONDS - 3600, `${secondsLeft} s are left`)
  await site.untilClusterVersion(11)

  await site.finalize()
  await site.readBacklogs(2, 'rolled back', 'at the end')
})
