// SPDX-License-Identifier: Apache-2.0
// Valid and invalid requests to a real node's admin API, all generated from the OpenAPI document that it serves.
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { connectAsync } from 'mqtt'
import { Seeded } from '../../fuzz/seeded.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import {
  type ApiDocument,
  type ApiRequest,
  type FuzzedRequest,
  fuzzedRequests,
  type Operation,
  operationsOf,
  validRequest,
} from './admin-requests.ts'

/** The same requests in every run; API_SEED=n tries others. */
const SEED = Number(process.env['API_SEED'] ?? 1)
const PASSWORD = 'password of the test'
/** A request that takes longer counts as unanswered. */
const ANSWER_MS = 30_000
const ROLES = ['viewer', 'operator', 'admin']

interface Reply {
  readonly status: number
  readonly type: string
  readonly text: string
}

interface Problem {
  readonly status: number
  readonly detail: string
  readonly errors?: readonly { readonly field: string; readonly message: string }[]
}

const endings: (() => Promise<void> | void)[] = []
let node: ServerProcess
let operations: readonly Operation[]
/** Credentials by caller. */
const credentials = new Map<string, string>()

before(async () => {
  const directory = temporaryDirectory({ after: (end) => void endings.unshift(end) })
  node = await ServerProcess.start({ directory, settings: [`admin.password=${PASSWORD}`] })
  endings.unshift(() => node.kill())
  operations = operationsOf((await (await fetch(`${origin()}/api/openapi.json`)).json()) as ApiDocument)
  credentials.set('admin', await login('admin'))
  for (const role of ['viewer', 'operator']) {
    await done('/operators', { username: role, password: PASSWORD, role })
    credentials.set(role, await login(role))
  }
  for (const role of ROLES) credentials.set(`key of a ${role}`, await key({ name: role, role }))
  credentials.set('expired', await key({ name: 'expired', role: 'admin', expiresAt: '2020-01-01T00:00:00Z' }))
  credentials.set('damaged', `${credentials.get('admin')?.slice(0, -5)}AAAAA`)
})

after(async () => {
  for (const end of endings) await end()
})

const origin = (): string => `http://127.0.0.1:${node.httpPort}`

async function call({ method, path, body }: ApiRequest, who: string): Promise<Reply> {
  const credential = credentials.get(who)
  const ending = new AbortController()
  const response = await fetch(origin() + path, {
    method,
    signal: AbortSignal.any([ending.signal, AbortSignal.timeout(ANSWER_MS)]),
    headers: { 'content-type': 'application/json', ...(credential !== undefined && { authorization: `Bearer ${credential}` }) },
    ...(body !== undefined && { body }),
  })
  const type = response.headers.get('content-type') ?? ''
  // A stream of events has no end.
  const text = type.startsWith('text/event-stream') ? '' : await response.text()
  ending.abort()
  if (path.startsWith('/api/v1/logout') && response.ok) credentials.set(who, await login(who))
  return { status: response.status, type, text }
}

async function done(path: string, body: object): Promise<Readonly<Record<string, string>>> {
  const { status, text } = await call({ method: 'POST', path: `/api/v1${path}`, body: JSON.stringify(body) }, 'admin')
  assert.ok(status < 300, text)
  return JSON.parse(text) as Readonly<Record<string, string>>
}

const login = async (username: string): Promise<string> => (await done('/login', { username, password: PASSWORD }))['token'] ?? ''

const key = async (parts: { readonly name: string; readonly role: string; readonly expiresAt?: string }): Promise<string> =>
  `${parts.name}:${(await done('/api-keys', parts))['secret']}`

const NOT_FOR_OTHERS = /\n\s+at |node:internal|node_modules|\/dist\/|\.[jt]s:\d+|robustmq-\w{6}/

/** Describes what is wrong with a response, if anything. */
function flawOf(
  statuses: readonly number[],
  { what, field, isWrong, ...request }: FuzzedRequest,
  { status, type, text }: Reply,
): string | undefined {
  const told = `${what} in ${request.method} ${request.path.slice(0, 100)} gives ${status} ${text.slice(0, 300)}`
  if (!statuses.includes(status)) return `${told}, which is not documented`
  if (status < 400) return isWrong ? `${told}, and should be refused` : undefined
  if (NOT_FOR_OTHERS.test(text)) return `${told}, which tells of the inside`
  if (type !== 'application/problem+json') return `${told}, which is no problem document`
  const { errors = [] } = JSON.parse(text) as Problem
  const last = field.split('.').at(-1) ?? ''
  const isNamed = errors.some(
    (error) => error.field.startsWith(field) || (field.startsWith(error.field) && (!isWrong || error.message.includes(last))),
  )
  return status !== 400 || isNamed ? undefined : `${told}, which does not name ${field}`
}

describe(`the admin API (seed ${SEED})`, () => {
  it('answers every caller of every route with a status that is documented for the route', async () => {
    const wrong: string[] = []
    for (const operation of operations) {
      const { method, path, role, statuses } = operation
      const request = validRequest(operation)
      for (const who of ['nobody', 'expired', 'damaged', ...ROLES, ...ROLES.map((name) => `key of a ${name}`)]) {
        const { status, text } = await call(request, who)
        const rank = ROLES.findIndex((name) => who.endsWith(name))
        const isRefused = status === 401 || (status === 403 && text.includes('this requires the role'))
        const expected = role === 'anyone' || (rank !== -1 && rank >= ROLES.indexOf(role)) ? 'let in' : rank === -1 ? 401 : 403
        const isRight = expected === 'let in' ? role === 'anyone' || !isRefused : status === expected && isRefused
        if (!isRight || !statuses.includes(status)) wrong.push(`${method} ${path} for ${who}: ${status} ${text}, expected ${expected}`)
      }
    }
    assert.deepEqual(wrong, [])
  })

  it('returns user-supplied strings as plain text, in JSON and in tables', async () => {
    const text = '<img src=x onerror=alert(1)>\x1b]0;title\x07\x1b[2J\x9b31m\u202eab\n\u2028😀'
    await call({ method: 'PUT', path: '/api/v1/anonymous-access', body: undefined }, 'admin')
    const client = await connectAsync(`mqtt://127.0.0.1:${node.port}`, { clientId: text, protocolVersion: 5 })
    // MQTT forbids some of these characters in a topic.
    const topic = `<b>/${text.replace(/\p{Cc}/gu, '')}`
    await client.publishAsync(topic, text, { qos: 1, retain: true })
    await done('/bans', { kind: 'username', value: text, reason: text })
    for (const [command, path, has] of [
      ['clients', '/clients', { clientId: text }],
      ['retained', '/retained', { topic, payload: text }],
      ['bans', '/bans', { value: text, reason: text }],
    ] as const) {
      const { type, text: json } = await call({ method: 'GET', path: `/api/v1${path}`, body: undefined }, 'viewer')
      assert.equal(type, 'application/json')
      const { data } = JSON.parse(json) as { readonly data: readonly Readonly<Record<string, unknown>>[] }
      const isThere = data.some((entry) => Object.entries(has).every(([name, value]) => entry[name] === value))
      assert.ok(isThere, json)
      const settings = [`http_port=${node.httpPort}`, `admin.password=${PASSWORD}`].flatMap((setting) => ['--set', setting])
      const table = await ServerProcess.run(['ctl', command, ...settings])
      assert.equal(await table.exited, 0, table.stderr)
      assert.match(table.stdout, /<img src=x onerror=alert\(1\)>|<b>/)
      assert.doesNotMatch(table.stdout.replaceAll('\n', ''), /[\p{Cc}\u202e\u2028]/u)
    }
    await client.endAsync()
  })

  it('refuses invalid input with an error that names the field, and never with a server error', async () => {
    const random = new Seeded(SEED)
    const flaws: string[] = []
    for (const operation of operations) {
      for (const request of fuzzedRequests(operation, random)) {
        const flaw = flawOf(operation.statuses, request, await call(request, 'admin'))
        if (flaw !== undefined) flaws.push(flaw)
      }
    }
    assert.equal(flaws.join('\n'), '')
    assert.doesNotMatch(node.stderr, /a request failed/)
    assert.equal((await fetch(`${origin()}/health/ready`)).status, 200)
  })
})
