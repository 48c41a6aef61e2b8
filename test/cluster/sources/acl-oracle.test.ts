// SPDX-License-Identifier: Apache-2.0
// On every path to a topic, a real node must agree with a naive ACL evaluator that has no indexes, caches or filter comparison and
// enumerates a small topic space. RIGHTS_SEED=n tries other rules.
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { test } from 'node:test'
import { Client } from '../../conformance/harness/client.ts'
import type { ConnectFields, Properties } from '../../conformance/harness/wire.ts'
import { Seeded } from '../../fuzz/seeded.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const SEED = Number(process.env['RIGHTS_SEED'] ?? 1)
const ROUNDS = 8
const REFUSED = 0x87
const SECRET = 'the secret of the issuer'
const EARLIEST: Properties = [['userProperty', ['replay-from', 'earliest']]]

interface Rule {
  readonly permission: 'allow' | 'deny'
  readonly action: 'publish' | 'subscribe' | 'all'
  readonly topics?: readonly string[]
  readonly users?: readonly string[]
  readonly qos?: readonly number[]
  readonly retain?: boolean
}

/** The permissions in a token. */
interface Permissions {
  readonly publish?: readonly string[]
  readonly subscribe?: readonly string[]
}

// ---- the evaluator

const LEVELS = ['a', 'b', 'ann', 'bob', 'z']
const longer = (topics: readonly string[]): readonly string[] => topics.flatMap((topic) => LEVELS.map((level) => `${topic}/${level}`))
const TWO = longer(LEVELS)
const WORLD = [...LEVELS, ...TWO, ...longer(TWO), ...longer(longer(TWO))]

function matches(filter: readonly string[], topic: readonly string[]): boolean {
  const [first, ...rest] = filter
  if (first === '#') return true
  if (first === undefined || topic.length === 0) return first === undefined ? topic.length === 0 : false
  return (first === '+' || first === topic[0]) && (matches(rest, topic.slice(1)) || (topic.length === 1 && rest[0] === '#'))
}

const isIn = (filter: string, topic: string): boolean => matches(filter.split('/'), topic.split('/'))

class Evaluator {
  readonly #rules: readonly Rule[]
  readonly #default: boolean

  /** Evaluates the file's rules, then the token's, which grant only what they list. */
  constructor(userName: string, rules: readonly Rule[], aclDefault: boolean, rights?: Permissions) {
    const given = (['publish', 'subscribe'] as const).flatMap((action): readonly Rule[] => {
      const topics = rights?.[action] ?? []
      return rights === undefined
        ? []
        : [
            { permission: 'allow', action, topics },
            { permission: 'deny', action },
          ]
    })
    const own = rules.filter(({ users }) => users === undefined || users.includes(userName))
    this.#rules = [...own, ...given].map((rule) =>
      rule.topics ? { ...rule, topics: rule.topics.map((topic) => topic.replaceAll('%u', userName)) } : rule,
    )
    this.#default = aclDefault
  }

  mayPublish(topic: string, qos: number, retain: boolean): boolean {
    const rule = this.#rules.find(
      (each) =>
        each.action !== 'subscribe' &&
        (each.qos?.includes(qos) ?? true) &&
        (each.retain ?? retain) === retain &&
        (each.topics?.some((pattern) => isIn(pattern, topic)) ?? true),
    )
    return rule === undefined ? this.#default : rule.permission === 'allow'
  }

  /** No rule names a group, so it is open only if neither the default nor the first rule for all topics denies. */
  mayJoin(qos: number): boolean {
    const isForAll = ({ permission, topics }: Rule): boolean => topics === undefined || (permission === 'deny' && topics.includes('#'))
    const rule = this.#rules.find((each) => each.action !== 'publish' && (each.qos?.includes(qos) ?? true) && isForAll(each))
    return this.#default && rule?.permission !== 'deny'
  }

  maySubscribe(filter: string, qos: number): boolean {
    const wanted = WORLD.filter((topic) => isIn(filter, topic))
    const concerns = ({ permission, topics }: Rule): boolean => {
      if (topics === undefined) return true
      const test = (pattern: string): boolean =>
        permission === 'allow' ? wanted.every((topic) => isIn(pattern, topic)) : wanted.some((topic) => isIn(pattern, topic))
      return topics.some(test)
    }
    const rule = this.#rules.find((each) => each.action !== 'publish' && (each.qos?.includes(qos) ?? true) && concerns(each))
    return rule === undefined ? this.#default : rule.permission === 'allow'
  }
}

// ---- test cases

const random = new Seeded(SEED)
const randomTopic = (levels: readonly string[]): string => [random.pick(levels), ...random.list(2, () => random.pick(levels))].join('/')
const randomFilter = (levels: readonly string[]): string =>
  random.once(8) ? '#' : randomTopic([...levels, '+']) + (random.once(3) ? '/#' : '')
const filtersOf = (levels: readonly string[]): readonly string[] => [
  ...new Set([randomFilter(levels), ...random.list(2, () => randomFilter(levels))]),
]

function randomRule(): Rule {
  const action = random.pick(['publish', 'subscribe', 'all'] as const)
  return {
    permission: random.pick(['allow', 'deny']),
    action,
    ...(!random.once(10) && { topics: filtersOf(['a', 'b', '%u']) }),
    ...(random.once(3) && { users: [random.pick(['ann', 'bob'])] }),
    ...(random.once(4) && { qos: [random.below(2)] }),
    ...(random.once(4) && action !== 'subscribe' && { retain: random.once(2) }),
  }
}

const randomPermissions = (): Permissions => ({
  ...(random.once(2) && { publish: random.once(5) ? [] : filtersOf(['a', 'b', '%u']) }),
  ...(random.once(2) && { subscribe: random.once(5) ? [] : filtersOf(['a', 'b', '%u']) }),
})

const ALWAYS: Rule = { permission: 'allow', action: 'all', topics: ['end'] }

const configOf = (rules: readonly Rule[], aclDefault: boolean): string => `
[security]
acl_default = "${aclDefault ? 'allow' : 'deny'}"
${['bob', 'root'].map((name) => `[[security.users]]\nuser_name = "${name}"\npassword = "${name}'s own"\nsuperuser = ${name === 'root'}\n`).join('')}
${rules
  .map(
    (rule) =>
      `[[security.acl]]\n${Object.entries(rule)
        .map(([key, value]) => `${key} = ${JSON.stringify(value)}\n`)
        .join('')}`,
  )
  .join('')}
[[authentication.jwt]]
name = "tokens"
secret = "${SECRET}"
rights_claim = "mqtt"
`

function tokenOf(claims: object): string {
  const [head, body] = [{ alg: 'HS256' }, { exp: Date.now() / 1000 + 3600, ...claims }].map((part) =>
    Buffer.from(JSON.stringify(part)).toString('base64url'),
  )
  return `${head}.${body}.${createHmac('sha256', SECRET).update(`${head}.${body}`).digest('base64url')}`
}

test(`every path to a topic is authorized alike (seed ${SEED})`, async (context) => {
  const settings = ['engine.stripes=1', "admin.password=the admin's own"]
  const server = await ServerProcess.start({ directory: temporaryDirectory(context), config: configOf([], true), settings, context })
  const call = async (path: string, body: object, token = ''): Promise<string> => {
    const headers = { 'content-type': 'application/json', authorization: `Bearer ${token}` }
    const response = await fetch(`http://127.0.0.1:${server.httpPort}/api/v1${path}`, {
      method: 'POST',
      headers,
      body: JSON.stringify(body),
    })
    assert.ok(response.status < 300, `${path} ${response.status}`)
    return response.text()
  }
  const { token } = JSON.parse(await call('/login', { username: 'admin', password: "the admin's own" })) as { token: string }
  const open = async (clientId: string, fields: ConnectFields): Promise<{ client: Client; code: number }> => {
    const client = await Client.open(server.port)
    return { client, code: (await client.connect({ clientId, ...fields })).reasonCode }
  }
  const retained = new Set<string>()

  for (let round = 0; round < ROUNDS; round++) {
    const [rules, aclDefault, rights] = [[ALWAYS, ...random.list(5, randomRule)], random.once(2), randomPermissions()]
    await server.reload(configOf(rules, aclDefault))
    const root = (await open('root', { userName: 'root', password: "root's own" })).client
    for (const name of ['ann', 'bob']) {
      const evaluator = new Evaluator(name, rules, aclDefault, name === 'ann' ? rights : undefined)
      const as: ConnectFields = { userName: name, password: name === 'bob' ? "bob's own" : tokenOf({ sub: name, mqtt: rights }) }
      const said = `${name}, round ${round}: ${JSON.stringify({ rules, aclDefault, rights })}`
      const { client: probe, code } = await open(name, as)
      assert.equal(code, 0, said)

      for (const topic of new Set(Array.from({ length: 6 }, () => randomTopic(LEVELS)))) {
        const [qos, retain] = [1 + random.below(2), random.once(2)]
        const isAllowed = evaluator.mayPublish(topic, qos, retain)
        const expected = isAllowed ? 0 : REFUSED
        assert.equal((await probe.publish(topic, topic, { qos, retain })) & REFUSED, expected, `publish ${topic} ${qos} ${retain}; ${said}`)
        if (isAllowed && retain) retained.add(topic)
        assert.equal((await probe.publish(`$delayed/3600/${topic}`, '', { qos, retain })) & REFUSED, expected, `delayed ${topic}; ${said}`)
        const dying = await open(`${name}-dying`, { ...as, will: { topic, qos, retain } })
        assert.equal(dying.code, expected, `will ${topic}; ${said}`)
        if (dying.code === 0) await dying.client.disconnect()
      }

      const reader = (await open(`${name}-reader`, as)).client
      const granted: string[] = []
      for (const filter of new Set(Array.from({ length: 5 }, () => randomFilter(LEVELS)))) {
        const qos = random.below(2)
        const expected = evaluator.maySubscribe(filter, qos) ? qos : REFUSED
        const shared = evaluator.mayJoin(qos) ? expected : REFUSED
        for (const [way, code] of Object.entries({ '$share/g/': shared, '$exclusive/': expected, '': expected }))
          assert.deepEqual(await probe.subscribe(way + filter, qos), [code], `${way}${filter} ${qos}; ${said}`)
        await probe.unsubscribe(filter, `$share/g/${filter}`, `$exclusive/${filter}`)
        assert.deepEqual(await probe.subscribe(filter, qos, EARLIEST), [expected], `replay ${filter} ${qos}; ${said}`)
        await probe.unsubscribe(filter)
        assert.deepEqual(await reader.subscribe(filter, qos), [expected])
        if (expected !== REFUSED) granted.push(filter)
      }
      for (const filter of granted) {
        for (const topic of [...retained].filter((each) => isIn(filter, each))) {
          const message = await reader.receive()
          assert.ok(message.retain && granted.some((each) => isIn(each, message.topic)), `retained ${topic}; ${said}`)
        }
      }
      await reader.subscribe('end', 1)
      const topics = [...LEVELS, ...TWO.filter(() => random.once(3))]
      for (const topic of topics) await root.publish(topic, `of root to ${topic}`, { qos: 1 })
      for (const topic of LEVELS) await call('/publish', { topic, payload: `of the API to ${topic}`, qos: 1 }, token)
      await root.publish('end', 'end', { qos: 1 })
      const got = new Set((await reader.receiveUntil('end')).map(({ payload }) => payload))
      const due = (from: readonly string[], who: string): readonly string[] =>
        from.filter((topic) => granted.some((filter) => isIn(filter, topic))).map((topic) => `of ${who} to ${topic}`)
      assert.deepEqual([...got].sort(), [...due(topics, 'root'), ...due(LEVELS, 'the API'), 'end'].sort(), said)
      for (const client of [probe, reader]) await client.disconnect()
    }
    await root.disconnect()
  }
})
