// SPDX-License-Identifier: Apache-2.0
// Generated bridges of a broker between two Mosquittos. With the imported node in the middle, every broker delivers the same messages
// as with a Mosquitto there, and each of them once.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import fc from 'fast-check'
import { slicesOf } from '#base/collection/slices'
import { filterLevels, overlaps } from '#base/filter-relation'
import { eventually, until } from '../eventually.ts'
import { freePort, ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { connect, runImport, SEED } from './importing.ts'
import { Mosquitto, withoutMosquitto } from './mosquitto.ts'
import { frontOf, REMOTE_KINDS, type RemoteKind } from './remote-front.ts'

const SCENARIOS = 16
const BROKERS = ['west', 'east', 'middle'] as const
/** '@' stands for a scenario's own first level. */
const TOPICS = [
  '@',
  '@/',
  ...['@/', '@/l/', '@/r/'].flatMap((prefix) => ['a', 'b', 'a/b', 'b/b'].map((name) => prefix + name)),
  '@/l',
  '@/xa',
  '$@/a',
]
const QOS = [0, 1, 2] as const

const topicLine = fc.record({
  pattern: fc.constantFrom('#', '#', 'a/#', '+/b', 'a/+', '+', 'a', 'b/#', '+/+/#'),
  direction: fc.constantFrom('in', 'out', 'both', 'both'),
  qos: fc.constantFrom(...QOS),
  prefixes: fc.option(fc.tuple(fc.constantFrom('@/', '@/l/', '$@/'), fc.constantFrom('@/', '@/r/', '$@/')), { freq: 3 }),
})
const bridge = fc.record({
  lines: fc.array(topicLine, { minLength: 1, maxLength: 4 }),
  version: fc.constantFrom('mqttv31', 'mqttv311', 'mqttv311', 'mqttv50', 'mqttv50'),
  remote: fc.constantFrom<RemoteKind>('current', 'current', ...REMOTE_KINDS),
  option: fc.constantFrom('', '', '', 'try_private false', 'cleansession true', 'bridge_outgoing_retain false'),
})
const scenarios = fc.sample(fc.tuple(bridge, bridge), { seed: SEED, numRuns: SCENARIOS, unbiased: true })

type Bridge = (typeof scenarios)[number][number]

const isVersion5 = ({ version, remote }: Bridge): boolean => version === 'mqttv50' && remote === 'current'
const hasEchoes = (one: Bridge): boolean => !isVersion5(one) && (one.option === 'try_private false' || one.remote.endsWith('bridge bit'))

function hasOverlap({ lines }: Bridge): boolean {
  const filters = lines.map(({ pattern, prefixes }) => (prefixes ?? ['@/', '@/']).map((prefix) => filterLevels(prefix + pattern)))
  return filters.some((a, at) => filters.slice(0, at).some((b) => [0, 1].some((side) => overlaps(a[side] ?? [], b[side] ?? []))))
}

/** Mosquitto delivers the echoes of a remote broker without the bridge bit, so the reference always gets one that has it. */
const withoutEchoes = (one: Bridge): Bridge => ({
  ...one,
  version: one.version === 'mqttv50' && !isVersion5(one) ? 'mqttv311' : one.version,
  remote: 'current',
  option: one.option === 'try_private false' ? '' : one.option,
})

function confOf({ lines, version, option }: Bridge, name: string, index: number, port: number): readonly string[] {
  const topics = lines.map(({ pattern, direction, qos, prefixes }) =>
    prefixes === null ? `@/${pattern} ${direction} ${qos}` : `${pattern} ${direction} ${qos} ${prefixes.join(' ')}`,
  )
  // An `out` line would cancel an earlier subscription to its remote filter, which the import warns about.
  const filters = lines.map(({ pattern, prefixes }) => (prefixes?.[1] ?? '@/') + pattern)
  const isRepeated = new Set(filters).size < filters.length
  return [
    ...[`connection ${name}`, `address 127.0.0.1:${port}`, `remote_clientid ${name}`, `bridge_protocol_version ${version}`, option],
    `bridge_attempt_unsubscribe ${!isRepeated}`,
    ...[...topics, 'sync@/# both 2'].map((line) => `topic ${line.replaceAll('@', `s${index}`)}`),
  ]
}

/** The QoS of each copy, by 'BROKER TOPIC RETAIN PROPERTIES PAYLOAD'. A payload begins with its scenario and ends with its QoS. */
type Deliveries = Map<string, number[]>

async function run(context: TestScope, adapt: (one: Bridge) => Bridge, start: (conf: string, port: number) => Promise<void>) {
  let open = (): void => {}
  const opened = new Promise<void>((resolve) => {
    open = resolve
  })
  const middlePort = await freePort()
  const ports: number[] = []
  const conf = [`listener ${middlePort} 127.0.0.1`, 'allow_anonymous true', 'max_queued_messages 0', 'set_tcp_nodelay true']
  for (const side of [0, 1]) {
    const remote = await Mosquitto.start(temporaryDirectory(context), ['set_tcp_nodelay true'])
    context.after(() => remote.stop())
    ports.push(remote.port)
    for (const [index, pair] of scenarios.entries()) {
      const one = adapt(pair[side] as Bridge)
      conf.push(...confOf(one, `${BROKERS[side]}-${index}`, index, await frontOf(context, remote.port, one.remote, opened)))
    }
  }
  const path = join(temporaryDirectory(context), 'middle.conf')
  writeFileSync(path, `${conf.join('\n')}\n`)
  await start(path, middlePort)
  const peers = await Promise.all([...ports, middlePort].map((port) => connect(context, { port })))
  const filters = ['#', '$SYS/broker/connection/#', ...scenarios.map((_, index) => `$s${index}/#`)]
  for (const { client } of peers) await client.subscribeAsync(filters, { qos: 2, rap: true })

  const publishAll = (phase: string, topicOf: (topic: string, unique: string) => string, retain: boolean) =>
    Promise.all(
      peers.map(async ({ client }, side) => {
        const messages = scenarios.flatMap((_, index) => TOPICS.map((topic, at) => ({ index, topic, at })))
        for (const slice of slicesOf(messages, 10))
          await Promise.all(
            slice.map(({ index, topic, at }) => {
              const qos = QOS[(SEED + index + at + side + phase.length) % 3] as 0 | 1 | 2
              const name = topicOf(topic, `${side}-${at}`).replace('@', `s${index}`)
              const properties = { userProperties: { k: 'v' }, contentType: 'a/b', messageExpiryInterval: 3600 }
              return client.publishAsync(name, `${index} ${phase} ${BROKERS[side]} ${name} ${qos}`, { qos, retain, properties })
            }),
          )
      }),
    )
  let round = 0
  /** Sends a marker over every bridge in both directions, behind the messages so far. */
  const flush = async (): Promise<void> => {
    const marker = `marker-${++round}`
    for (const [side, { client }] of peers.entries())
      for (const index of scenarios.keys()) await client.publishAsync(`syncs${index}/${side}`, marker, { qos: 2, retain: true })
    const seen = ({ packets }: (typeof peers)[number]) =>
      new Set(packets.flatMap(({ topic, payload }) => (String(payload) === marker ? topic : [])))
    await until(() => peers.every((peer) => seen(peer).size === 3 * SCENARIOS), { timeoutMs: 60_000 })
  }
  await publishAll('before', (topic, unique) => `${topic}/${unique}`, true)
  open()
  const connected = ({ packets }: (typeof peers)[number]) =>
    packets.filter(({ topic, payload }) => /^\$SYS/.test(topic) && String(payload) === '1')
  await until(() => peers.every((peer, side) => connected(peer).length >= (side === 2 ? 2 : 1) * SCENARIOS), { timeoutMs: 60_000 })
  await flush()
  await publishAll('live', (topic) => topic, false)
  await publishAll('retained', (topic) => topic, true)
  await flush()

  return { deliveries: () => deliveriesTo(peers), flush }
}

/** Mosquitto leaves the prefix on the topic that `prefix/#` matches above it, whereas we rename that topic too. */
const isParentOfPrefix = (pair: readonly Bridge[], payload: string): boolean =>
  / s\d+(\/l)? \d$/.test(payload) && pair.some(({ lines }) => lines.some(({ pattern, prefixes }) => pattern === '#' && prefixes !== null))

function deliveriesTo(peers: readonly Awaited<ReturnType<typeof connect>>[]): Deliveries {
  const found: Deliveries = new Map()
  for (const [side, { packets }] of peers.entries())
    for (const { topic, payload, qos, retain, properties: { userProperties, contentType, messageExpiryInterval } = {} } of packets) {
      const pair = /^(sync|\$SYS)/.test(topic) ? undefined : scenarios[Number.parseInt(String(payload), 10)]
      if (pair === undefined) continue
      if (isParentOfPrefix(pair, String(payload))) continue
      // Without the bridge bit, a remote broker clears the retain flag.
      const flag = pair.some(hasEchoes) && !String(payload).includes('before') ? '-' : retain
      const key = `${BROKERS[side]} ${topic} ${flag} ${userProperties?.['k']},${contentType},${messageExpiryInterval !== undefined} ${payload}`
      found.set(key, [...(found.get(key) ?? []), qos])
    }
  return found
}

function differences(original: Deliveries, imported: Deliveries): readonly string[] {
  const all = [...new Set([...original.keys(), ...imported.keys()])].flatMap((key) => {
    const [expected = [], actual = []] = [original.get(key), imported.get(key)]
    const pair = scenarios[Number(key.split(' ')[4])] ?? []
    const [lowest, published] = [Math.max(...expected), Number(key.at(-1))]
    // Of overlapping lines, Mosquitto takes the QoS of any, and we take the highest.
    const isQosRight = actual.every((qos) => (pair.some(hasOverlap) ? qos >= lowest && qos <= published : qos === lowest))
    // Before MQTT 5, the copies that a remote Mosquitto sends of a retained message for overlapping filters cannot be told apart.
    const mayRepeat = !key.includes(' live ') && pair.some((one) => hasOverlap(one) && !isVersion5(one))
    const isRight = isQosRight && actual.length > 0 && actual.length <= Math.min(expected.length, mayRepeat ? Number.POSITIVE_INFINITY : 1)
    return isRight ? [] : `${key}: QoS [${actual}] instead of [${expected}] with ${JSON.stringify(pair)}`
  })
  return all.slice(0, 6)
}

test(`imported bridges deliver what Mosquitto's deliver, once (seed ${SEED})`, { skip: withoutMosquitto }, async (context) => {
  const reference = await run(context, withoutEchoes, async (conf, port) => {
    const middle = await Mosquitto.startWith(conf, port)
    context.after(() => middle.stop())
  })
  await reference.flush()
  const original = reference.deliveries()
  assert.ok(
    [...original.keys()].some((key) => /^east .* live west /.test(key)),
    'some messages are relayed',
  )

  const imported = await run(
    context,
    (one) => one,
    async (conf) => {
      const { stdout: config, stderr } = await runImport(0, 'mosquitto', conf)
      assert.doesNotMatch(stderr, /warning: (topic|connection|nothing)/)
      await ServerProcess.start({ directory: temporaryDirectory(context), config, context })
    },
  )
  await eventually(() => assert.deepEqual(differences(original, imported.deliveries()), []), { timeoutMs: 10_000, intervalMs: 500 })
  await imported.flush()
  assert.deepEqual(differences(original, imported.deliveries()), [])
  context.diagnostic(`${original.size} deliveries`)
})
