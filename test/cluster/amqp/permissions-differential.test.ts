// SPDX-License-Identifier: Apache-2.0
// RabbitMQ 4.2 and RobustMQ import the same generated users. RobustMQ never allows more, and refuses more only where the import has said
// so. AMQP_SEED=n tries other users and patterns.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import type { ConfirmChannel } from 'amqplib'
import { connectAsync, type MqttClient } from 'mqtt'
import { NamePattern } from '#base/text/name-pattern'
import { Seeded } from '../../fuzz/seeded.ts'
import { PASSWORD as ADMIN_PASSWORD, ConnectorApi } from '../connector-api.ts'
import { freePort, temporaryDirectory } from '../server-process.ts'
import { connectAmqp, openChannel, startAmqpNode } from './amqp-nodes.ts'
import {
  COMMON_PATTERNS,
  EXCHANGES,
  keysOf,
  NAMES,
  PASSWORD,
  randomDefinitions,
  randomPattern,
  VHOSTS,
} from './differential/random-permissions.ts'
import { findReferenceRabbitmq, launchRabbitmq } from './rabbitmq-server.ts'

const SEED = Number(process.env['AMQP_SEED'] ?? 1)
const PATTERNS = 20_000
const USERS = 60
const OPERATIONS = 30
const SUBJECTS = [...NAMES, '', 'aa', 'aab', 'b.a', 'a\n', 'a\nb', 'a b', '\v', ']', '[', '-', 'a{,2}', 'é', 'amq.topic', 'amq.gen-1']

const program = findReferenceRabbitmq()
const skip = program === undefined && "it needs conda-forge's rabbitmq-server 4.2 on PATH"

/** For each pattern, a '1' or '0' per subject; undefined if it is invalid. This is the call that RabbitMQ makes. */
async function matchInErlang(context: TestContext, patterns: readonly string[]): Promise<readonly (string | undefined)[]> {
  const file = `${temporaryDirectory(context)}/input.json`
  writeFileSync(file, JSON.stringify([patterns, SUBJECTS]))
  const script = `{ok, Json} = file:read_file("${file}"), [Patterns, Subjects] = json:decode(Json),
    Bit = fun(S, R) -> case re:run(S, R, [{capture, none}]) of match -> $1; nomatch -> $0 end end,
    [io:format("~s~n", [case re:compile(P) of {ok, R} -> [Bit(S, R) || S <- Subjects]; _ -> "" end]) || P <- Patterns], halt().`
  const erl = join(dirname(program ?? ''), 'erl')
  const { stdout } = await promisify(execFile)(erl, ['+S', '1:1', '-noshell', '-eval', script], { maxBuffer: 1 << 24 })
  return stdout.split('\n', patterns.length).map((line) => line || undefined)
}

test('a pattern matches what it matches in Erlang, unless it says that it matches less', { skip }, async (context) => {
  const random = new Seeded(SEED)
  const sources = [...COMMON_PATTERNS, ...Array.from({ length: PATTERNS }, () => randomPattern(random))]
  const differences: string[] = []
  let exactCount = 0
  for (const [at, bits] of (await matchInErlang(context, sources)).entries()) {
    if (bits === undefined) continue
    const pattern = new NamePattern(sources[at] as string)
    if (pattern.unsupported.length === 0) exactCount++
    for (const [index, subject] of SUBJECTS.entries()) {
      const isMatch = pattern.matches(subject)
      const isNarrowed =
        pattern.unsupported.length > 0 ||
        (pattern.isAsciiOnly && /\P{ASCII}/u.test(subject)) ||
        (pattern.hasInnerEnd && subject.endsWith('\n'))
      if (isMatch !== (bits[index] === '1') && (isMatch || !isNarrowed)) differences.push(JSON.stringify([sources[at], subject, isMatch]))
    }
  }
  context.diagnostic(`${exactCount} of ${sources.length} patterns are valid and fully supported`)
  assert.deepEqual(differences.slice(0, 40), [])
  assert.ok(exactCount > PATTERNS / 2)
})

interface Operation<Client> {
  readonly text: string
  /** Matches the warnings that would explain a refusal. */
  readonly excuse: RegExp
  readonly run: (client: Client) => Promise<unknown>
}

const EMPTY = Buffer.alloc(0)

function amqpOperation(random: Seeded, user: string, vhost: string, mayGenerate: boolean): Operation<ConfirmChannel> {
  const [name, other, exchange, key] = [random.pick(NAMES), random.pick(NAMES), random.pick(EXCHANGES), random.pick(keysOf(user))]
  // Users run at the same time, so each has its own new names.
  const later = `${name}${random.pick(['.', '-', ''])}7${user.replace(/\D/g, '').padStart(3, '0')}`
  const publish =
    (to: string, options = {}) =>
    async (channel: ConfirmChannel) => {
      channel.publish(to, key, EMPTY, options)
      // Rejects with the channel's error, which a missing confirm does not carry.
      await channel.prefetch(1)
    }
  const operations: readonly (readonly [string, string, Operation<ConfirmChannel>['run']])[] = [
    [`declare queue ${later}`, 'configure', (channel) => channel.assertQueue(later)],
    ['declare a server-named queue', 'configure', (channel) => channel.assertQueue(mayGenerate ? '' : later, { exclusive: mayGenerate })],
    [`declare exchange ${later}`, 'configure', (channel) => channel.assertExchange(later, 'fanout')],
    [`delete queue ${later}`, 'configure', (channel) => channel.deleteQueue(later)],
    [`delete exchange ${later}`, 'configure', (channel) => channel.deleteExchange(later)],
    [
      `declare ${later}-${other} with dead letters to ${other}`,
      '\\w+',
      (channel) => channel.assertQueue(`${later}-${other}`, { deadLetterExchange: other }),
    ],
    [`declare ${name} again`, '\\w+', (channel) => channel.assertQueue(name, { deadLetterExchange: 'a' })],
    ['declare exchange orders again', '\\w+', (channel) => channel.assertExchange('orders', 'fanout', { alternateExchange: 'a' })],
    [`inspect queue ${name}`, '\\w+', (channel) => channel.checkQueue(name)],
    [`inspect exchange ${name}`, '\\w+', (channel) => channel.checkExchange(name)],
    [`get from ${name}`, 'read', (channel) => channel.get(name, { noAck: true })],
    [`purge ${name}`, 'read', (channel) => channel.purgeQueue(name)],
    [`publish to ${name}`, 'write', publish(name)],
    ['publish to the default exchange', 'write', publish('')],
    [`publish ${key} to ${exchange}`, 'write', publish(exchange)],
    [`publish ${key} to ${exchange} with CC a`, 'write', publish(exchange, { CC: ['a'] })],
    [`bind ${name} to ${exchange} with ${key}`, '(write|read)', (channel) => channel.bindQueue(name, exchange, key)],
    [`unbind ${name} from ${exchange} with ${key}`, '(write|read)', (channel) => channel.unbindQueue(name, exchange, key)],
    [`bind exchange ${name} to ${exchange} with ${key}`, '(write|read)', (channel) => channel.bindExchange(name, exchange, key)],
  ]
  const [text, permission, run] = random.pick(operations)
  const narrowed = `: (topic permission )?${permission} .* in vhost '${vhost}' is narrowed: .* that (only .* matches|are not ASCII) is refused`
  const isRelayed = vhost === '/' && /^publish .* to relay/.test(text)
  return { text, run, excuse: new RegExp(isRelayed ? `${narrowed}|reaches amq.topic .* is refused` : narrowed) }
}

function mqttOperation(random: Seeded, user: string, clientId: string): Operation<MqttClient> {
  const filter = random.pick(keysOf(user, clientId)).replaceAll('.', '/').replace('*', '+')
  const excuses = [
    "in vhost '/' is narrowed: .* that (only .* matches|are not ASCII) is refused",
    ...(filter.startsWith('$') ? ["begin with '\\$' is refused"] : []),
  ]
  if (/[+#]/.test(filter) || random.once(2))
    return {
      text: `subscribe to ${filter}`,
      excuse: new RegExp(excuses.join('|')),
      run: (client) => client.subscribeAsync(filter, { qos: 1 }),
    }
  return {
    text: `publish to ${filter}`,
    excuse: new RegExp(excuses.join('|')),
    run: (client) => client.publishAsync(filter, '', { qos: 1 }),
  }
}

/** Whether each operation was allowed, after whether the virtual host could be opened. */
async function runAmqp(port: number, user: string, vhost: string, operations: readonly Operation<ConfirmChannel>[]): Promise<boolean[]> {
  const url = `amqp://${user}:${PASSWORD}@127.0.0.1:${port}/${encodeURIComponent(vhost)}`
  const connection = await connectAmqp({ url }).catch((error: Error) => void assert.match(error.message, /ConnectionClose/))
  if (connection === undefined) return [false, ...operations.map(() => false)]
  const results = [true]
  for (const { run, text } of operations) {
    const channel = await openChannel(connection)
    let code: unknown
    channel.on('error', (error: Error & { code?: number }) => {
      code = error.code
    })
    await run(channel).then(
      () => channel.close(),
      (error: Error) => assert.ok(code === 403 || code === 406, `${text}: ${error.message}`),
    )
    // Permissions are checked before a declaration is compared with the existing queue.
    results.push(code !== 403)
  }
  await connection.close()
  return results
}

/** RabbitMQ closes the connection of a client that is refused. */
async function runMqtt(port: number, username: string, clientId: string, { run, text }: Operation<MqttClient>): Promise<boolean> {
  const options = { username, password: PASSWORD, clientId, protocolVersion: 5, reconnectPeriod: 0 } as const
  const client = await connectAsync(`mqtt://127.0.0.1:${port}`, options).catch(
    (error: Error) => void assert.match(error.message, /Not authorized/),
  )
  if (client === undefined) return false
  const closed = new Promise<string>((resolve) => {
    client.on('error', () => {})
    client.once('disconnect', ({ reasonCode }) => resolve(reasonCode === 0x87 ? 'Not authorized' : `DISCONNECT ${reasonCode}`))
    client.once('close', () => resolve('closed'))
  })
  const outcome = await Promise.race([
    closed,
    run(client).then(
      () => 'done',
      (error: Error) => error.message,
    ),
  ])
  await client.endAsync(true)
  assert.match(outcome, /^done$|^closed$|Not authorized/, `${username}: ${text}: ${outcome}`)
  return outcome === 'done'
}

test('imported users may do what they may in RabbitMQ, except what the import warns of', { skip }, async (context) => {
  const random = new Seeded(SEED)
  const candidates = Array.from({ length: 400 }, () => randomPattern(random))
  const matches = await matchInErlang(context, candidates)
  const definitions = randomDefinitions(
    random,
    USERS,
    candidates.filter((_, at) => matches[at]?.includes('1')),
  )
  const [file, mqttPort] = [`${temporaryDirectory(context)}/definitions.json`, await freePort()]
  writeFileSync(file, JSON.stringify(definitions))
  const settings = [`load_definitions = ${file}`, `mqtt.listeners.tcp.default = 127.0.0.1:${mqttPort}`]
  const [rabbitmq, node] = await Promise.all([
    launchRabbitmq(context, program ?? '', settings, ['rabbitmq_mqtt']),
    startAmqpNode(context, { settings: [`admin.password=${ADMIN_PASSWORD}`, 'amqp.virtual_hosts=shop'] }),
  ])
  const api = await ConnectorApi.login(node.process.httpPort)
  const { warnings } = (await api.ask('POST', '/amqp/definitions?allowAnonymous=false', definitions)) as { warnings: string[] }

  const counts = { allowed: 0, refused: 0, narrowed: 0 }
  const differences: string[] = []
  const compare = (
    user: string,
    where: string,
    { text, excuse }: Omit<Operation<never>, 'run'>,
    theirs?: boolean,
    ours?: boolean,
  ): void => {
    const explains = (warning: string): boolean =>
      (warning.includes(`'${user}'`) || /^users .* more:/.test(warning)) && excuse.test(warning)
    if (theirs === ours) counts[ours ? 'allowed' : 'refused']++
    else if (theirs && warnings.some(explains)) counts.narrowed++
    else differences.push(`${user} in ${where} may ${ours ? '' : 'not '}${text}`)
  }
  const users = definitions.users.map(({ name }, at) => ({ user: name, own: new Seeded(SEED * USERS + at) }))
  const mqtt = users.flatMap(({ user, own }) =>
    Array.from({ length: OPERATIONS / 3 }, (_, at) => ({ user, clientId: `${user}n${at}`, ...mqttOperation(own, user, `${user}n${at}`) })),
  )
  // MQTT's publishes come first. RabbitMQ fails one whose queues other users are deleting, which would look like a refusal.
  for (const kind of ['publish', 'subscribe'])
    await Promise.all(
      users.map(async ({ user }) => {
        for (const operation of mqtt.filter((one) => one.user === user && one.text.startsWith(kind))) {
          const run = (port: number): Promise<boolean> => runMqtt(port, user, operation.clientId, operation)
          compare(user, 'MQTT', operation, ...(await Promise.all([run(mqttPort), run(node.process.port)])))
        }
      }),
    )
  await Promise.all(
    users.map(async ({ user, own }) => {
      for (const vhost of VHOSTS) {
        const configure = definitions.permissions.find((one) => one.user === user && one.vhost === vhost)?.configure
        const operations = Array.from({ length: OPERATIONS }, () =>
          amqpOperation(own, user, vhost, COMMON_PATTERNS.includes(configure ?? '')),
        )
        const [theirs, ours] = await Promise.all([rabbitmq.port, node.amqpPort].map((port) => runAmqp(port, user, vhost, operations)))
        assert.equal(ours?.[0], theirs?.[0], `${user} opens ${vhost}`)
        if (ours?.[0]) for (const [at, operation] of operations.entries()) compare(user, vhost, operation, theirs?.[at + 1], ours[at + 1])
      }
    }),
  )
  context.diagnostic(JSON.stringify(counts))
  assert.deepEqual(differences, [])
  assert.ok(counts.allowed > 500 && counts.refused > 500 && counts.narrowed < counts.allowed / 5, JSON.stringify(counts))
})
