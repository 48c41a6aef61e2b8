// SPDX-License-Identifier: Apache-2.0
// Checks that every running node serves: what is published at any node, at QoS 0 to 2 or retained, reaches ordinary and shared subscriptions at every node.
import type { BrokerNode } from '../broker-cluster.ts'
import { ScriptedClient } from './scripted-client.ts'
import { ScenarioFailure, type Stage } from './stage.ts'

/** The deadline of the whole check. */
const CHECK_MS_MAX = 15_000
/** Topics per node and QoS, to spread messages over the logs. */
const TOPICS = 3

/** `round` keeps the topics and clients of several checks apart. */
export async function checkService(stage: Stage, round: string): Promise<void> {
  const endMs = stage.world.nowMs + CHECK_MS_MAX
  const nodes = stage.cluster.servers()
  const connect = async (role: string, node: BrokerNode, filter?: string): Promise<ScriptedClient> => {
    const client = new ScriptedClient(stage, `${round}-${role}-${node.id}`)
    await client.connect(node)
    if (filter !== undefined) await client.subscribe(filter)
    return client
  }
  const expect = (what: string, clients: readonly ScriptedClient[], payloads: readonly string[]): Promise<void> =>
    stage.until(what, () => clients.every((client) => payloads.every((payload) => client.has(payload))), CHECK_MS_MAX)

  const subscribers: ScriptedClient[] = []
  for (const node of nodes)
    subscribers.push(await connect('plain', node, `${round}/#`), await connect('shared', node, `$share/at${node.id}/${round}/#`))
  for (const node of nodes) {
    const payloads = await publishAll(await connect('source', node), `${round}/${node.id}`)
    await expect(`the messages of node ${node.id} arrive at every node`, subscribers, payloads)
  }
  const retained = nodes.map(({ id }) => `${round}/${id}`)
  for (const node of nodes) await expect(`node ${node.id} has all retained messages`, [await connect('late', node, `${round}/#`)], retained)
  if (stage.world.nowMs > endMs) throw new ScenarioFailure(`the nodes took more than ${CHECK_MS_MAX} ms to serve every topic`)
}

/** Returns the payloads, which equal their topics. The message to `prefix` itself is retained. */
async function publishAll(source: ScriptedClient, prefix: string): Promise<readonly string[]> {
  const payloads = [prefix]
  source.retain(prefix, prefix, 1)
  await source.gets('puback')
  for (let at = 0; at < TOPICS; at++) {
    const publish = (qos: 0 | 1 | 2): void => {
      const topic = `${prefix}/${at}/${qos}`
      payloads.push(topic)
      source.publish(topic, topic, qos)
    }
    publish(0)
    publish(1)
    await source.gets('puback')
    publish(2)
    await source.gets('pubrec')
    source.release()
    await source.gets('pubcomp')
  }
  return payloads
}
