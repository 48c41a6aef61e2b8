// SPDX-License-Identifier: Apache-2.0
// Generated ACL files, on a real Mosquitto and on the node that imports them. The node never grants more, and whatever it grants less is
// named by a warning.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import fc from 'fast-check'
import { matches } from '#base/topic-filter'
import { eventually } from '../eventually.ts'
import { freePort, ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { connect, runImport, SEED, succeeds } from './importing.ts'
import { Mosquitto, withoutMosquitto } from './mosquitto.ts'

const FILES = 16
const USERS = ['ann', 'bob', 'a/b', 'a+b', '$app', 'a b']
const CLIENT_IDS = ['a', 'ann', 'a/b', 'x+', '#', '$app']
const ROOTS = ['$app', '$SYSTEM', '$shared', '$dlq']
const NAMES = ['a', 'b', 'ann', 'a b', '%u', 'xann', '']
const TOPICS = [
  ...NAMES.flatMap((first) => [first, ...NAMES.map((second) => `${first}/${second}`)]).filter((topic) => topic !== ''),
  ...['a/a/b', 'a/b/a', 'a/b/ann', 'b/a/b', 'a/ann/b', 'ann/a/b', 'xa/b', 'xa'],
  ...ROOTS.flatMap((root) => [`${root}/a`, `${root}/ann`]),
]
/** Without an ACL, the others are writable here but not in Mosquitto. */
const OPEN_TOPICS = TOPICS.filter((topic) => !/^\$(SYS|share)/.test(topic))
const SUBSCRIPTIONS = ['#', ...ROOTS.map((root) => `${root}/#`)]

const level = fc.constantFrom('a', 'a', 'b', 'ann', 'a b', '', '+', '+', '%u', '%c', 'x%c')
const filter = fc
  .tuple(
    fc.oneof({ weight: 6, arbitrary: fc.constant([]) }, fc.tuple(fc.constantFrom(...ROOTS))),
    fc.array(level, { maxLength: 2 }),
    fc.boolean(),
  )
  .map(([root, levels, isOpen]) => [...root, ...levels, ...(isOpen ? ['#'] : [])].join('/') || '#')
const access = fc.constantFrom('read ', 'write ', 'readwrite ', 'deny ', '')
const aclLine = fc.oneof(
  fc.constantFrom(...USERS).map((user) => `user ${user}`),
  ...['topic', 'topic', 'pattern'].map((kind) =>
    fc.tuple(access, filter).map(([word, text]) => `${kind} ${word === '' && text.includes(' ') ? 'readwrite ' : word}${text}`),
  ),
)
const client = fc.record({
  username: fc.constantFrom(undefined, ...USERS),
  clientId: fc.constantFrom(...CLIENT_IDS),
  protocolVersion: fc.constantFrom(4 as const, 5 as const),
  willTopic: fc.constantFrom(...TOPICS),
})
const scenario = fc.record({
  lines: fc.array(aclLine, { minLength: 6, maxLength: 24, size: 'max' }),
  clients: fc.array(client, { minLength: 6, maxLength: 6 }),
})

const scenarios = fc.sample(scenario, { seed: SEED, numRuns: FILES, unbiased: true })

/** What a client could do: 'connect', or 'read', 'retained', 'write' or 'will' with a topic. */
type Grant = readonly [file: number, client: number, action: string, topic?: string]

function assertGranted(wanted: readonly string[], granted: ReadonlySet<string>, by = 'the node'): void {
  const missing = wanted.find((grant) => !granted.has(grant))
  if (missing === undefined) return
  const [file, index] = JSON.parse(missing) as Grant
  assert.fail(
    `${by} does not grant ${missing} to ${JSON.stringify(scenarios[file]?.clients[index])} with: ${scenarios[file]?.lines.join('; ')}`,
  )
}

/** Each file has its own listener. The last one has no ACL. A client stays connected until it has the `expected` messages. */
async function observe(context: TestScope, ports: readonly number[], expected: readonly string[] = []): Promise<() => ReadonlySet<string>> {
  const observer = await connect(context, { port: ports.at(-1) as number })
  for (const subscription of SUBSCRIPTIONS) await observer.client.subscribeAsync(subscription, { qos: 1 })
  const publishAll = (sender: typeof observer, payload: string, retain = false) =>
    Promise.all(
      (sender === observer ? OPEN_TOPICS : TOPICS).map((topic) => succeeds(sender.client.publishAsync(topic, payload, { qos: 1, retain }))),
    )
  await publishAll(observer, 'retained', true)
  const grants: Grant[] = []
  for (const [file, { clients }] of scenarios.entries())
    for (const [index, { username, willTopic, ...options }] of clients.entries()) {
      const will = { topic: willTopic, payload: Buffer.from(`${file} ${index} will`), qos: 1 as const }
      const login = username !== undefined && { username, password: 'pw' }
      const subject = await connect(context, { port: ports[file] as number, ...options, ...login, will }).catch(() => undefined)
      if (subject === undefined) continue
      await publishAll(subject, `${file} ${index} write`)
      for (const subscription of SUBSCRIPTIONS) await succeeds(subject.client.subscribeAsync(subscription, { qos: 1 }))
      await publishAll(observer, 'read')
      const read = (): readonly Grant[] =>
        subject.packets.flatMap(({ topic, payload }): Grant[] =>
          /^re/.test(String(payload)) ? [[file, index, String(payload), topic]] : [],
        )
      const awaited = expected.filter((grant) => grant.startsWith(`[${file},${index},"re`))
      await eventually(() => assertGranted(awaited, new Set(read().map((grant) => JSON.stringify(grant)))), { timeoutMs: 20_000 })
      await subject.client.unsubscribeAsync('none')
      grants.push([file, index, 'connect'], ...read())
      subject.client.stream.destroy()
    }
  return () => {
    const published = observer.packets.flatMap(({ topic, payload }): Grant[] => {
      const [file, index, action] = String(payload).split(' ')
      return action === undefined ? [] : [[Number(file), Number(index), action, topic]]
    })
    return new Set([...grants, ...published].map((grant) => JSON.stringify(grant)))
  }
}

/** Whether a warning about the client's file names a filter that covers the topic, and says that access to it is lost. */
function isAnnounced(grant: string, warnings: string): boolean {
  const [file, index, , topic] = JSON.parse(grant) as Grant
  const { username = '', clientId = '' } = scenarios[file]?.clients[index] ?? {}
  const hasDollar = username.startsWith('$') || clientId.startsWith('$')
  const loss = `nobody gets access to|all of${hasDollar ? '|a client whose name or id begins with "\\$" gets no access to' : ''}`
  return [...warnings.matchAll(new RegExp(`/acl-${file}:\\d+: warning: (?:${loss}) '(.*?)'`, 'g'))].some(([, named = '']) =>
    [named, named.replace(/%[cu]/g, (place) => (place === '%u' ? username : clientId))].some(
      (one) => topic !== undefined && matches(one, topic),
    ),
  )
}

test(`an imported ACL is never wider than in Mosquitto, and warns where it is narrower (seed ${SEED})`, {
  skip: withoutMosquitto,
}, async (context) => {
  const directory = temporaryDirectory(context)
  const write = (name: string, lines: readonly string[]): string => {
    writeFileSync(join(directory, name), `${lines.join('\n')}\n`)
    return join(directory, name)
  }
  const passwords = write(
    'passwd',
    USERS.map((user) => `${user}:pw`),
  )
  execFileSync('mosquitto_passwd', ['-U', passwords])
  const ports: number[] = []
  while (ports.length <= FILES) ports.push(await freePort())
  const conf = write('mosquitto.conf', [
    ...['per_listener_settings true', 'user root', 'max_inflight_messages 1000', 'set_tcp_nodelay true'],
    ...ports.flatMap((port, file) => [
      `listener ${port} 127.0.0.1`,
      'allow_anonymous true',
      ...(file < FILES ? [`password_file ${passwords}`, `acl_file ${write(`acl-${file}`, scenarios[file]?.lines ?? [])}`] : []),
    ]),
  ])
  const mosquitto = await Mosquitto.startWith(conf, ports.at(-1) as number)
  context.after(() => mosquitto.stop())
  const observeOriginal = await observe(context, ports)
  await (await connect(context, { port: ports.at(-1) as number })).client.publishAsync('none', '', { qos: 2 })
  const original = observeOriginal()
  await mosquitto.stop()
  for (const action of ['read', 'retained', 'write', 'will'])
    assert.ok(
      [...original].some((grant) => grant.includes(`"${action}"`)),
      action,
    )

  const { stdout: config, stderr: warnings } = await runImport(0, 'mosquitto', conf)
  // Mosquitto acknowledges and drops what an MQTT 3 client may not publish.
  await ServerProcess.start({ directory: temporaryDirectory(context), config, context, settings: ['security.denied_publish=ignore'] })
  const expected = [...original].filter((grant) => !isAnnounced(grant, warnings))
  const observeImported = await observe(context, ports, expected)
  await eventually(() => assertGranted(expected, observeImported()), { timeoutMs: 20_000 })
  const imported = observeImported()
  assertGranted([...imported], original, 'Mosquitto')
  context.diagnostic(`${original.size} grants, of which ${original.size - imported.size} are lost with a warning`)
})
