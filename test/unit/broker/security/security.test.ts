// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DEFAULT_ADMISSION } from '#base/config/listener'
import { loadConfig } from '#base/config/load'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatStoredPassword, hashWithScrypt } from '#base/password'
import type { Hashing } from '#base/port/hashing'
import type { LogFields } from '#base/port/logger'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { CryptoRandom, NodeClock, NodeHashing } from '#runtime'
import type { Authenticator } from '../../../../src/broker/security/authenticator.ts'
import { AuthenticatorChain } from '../../../../src/broker/security/authenticator-chain.ts'
import { DeferredPermissions } from '../../../../src/broker/security/deferred-permissions.ts'
import { FailureLog } from '../../../../src/broker/security/failure-log.ts'
import { LoginQueue } from '../../../../src/broker/security/login-queue.ts'
import { Security } from '../../../../src/broker/security/security.ts'
import { type SecuritySettings, securitySettings } from '../../../../src/broker/security/security-settings.ts'
import { TenantClaims } from '../../../../src/broker/security/tenant-claims.ts'
import { NO_FILES } from '../../../sim/port/no-files.ts'
import { NO_SOURCES } from '../../../sim/port/no-sources.ts'

const ADDRESS = '192.0.2.1'

const credentialsOf = (userName: string, password: string) => ({
  userName,
  password: Buffer.from(password),
  clientId: 'c',
  address: ADDRESS,
})

function settingsOf(security: Readonly<Record<string, unknown>>): SecuritySettings {
  const outcome = loadConfig({ file: { name: 'test.toml', text: '', table: { security } } })
  assert.ok(outcome.kind === 'loaded', JSON.stringify(outcome))
  return securitySettings(outcome.config, 'default')
}

function newSecurity(given: Readonly<Record<string, unknown>>, hashing: Hashing = new NodeHashing(16)) {
  const lines: { message: string; fields: LogFields | undefined }[] = []
  const counts = new Map<string, number>()
  let nowMs = 0
  const logger = {
    log: (_level: string, message: string, fields?: LogFields) => void lines.push({ message, fields }),
    scope: () => logger,
  }
  const counter = (name: string) => ({ add: (count: number) => void counts.set(name, (counts.get(name) ?? 0) + count) })
  const metrics = {
    logins: {
      accepted: counter('accepted'),
      refused: counter('refused'),
      throttled: counter('throttled'),
      busy: counter('busy'),
      failed: counter('failed'),
    },
    denied: {
      publish: counter('publish'),
      subscribe: counter('subscribe'),
      will: counter('will'),
      delayed: counter('delayed'),
      session: counter('session'),
    },
  }
  const clock = {
    monotonic: () => nowMs,
    realtime: () => nowMs,
    after: () => ({ cancel: () => undefined }),
    endOfTurn: () => undefined,
    endOfJob: () => undefined,
  }
  const security = new Security(
    {
      clock,
      random: new CryptoRandom(),
      hashing,
      logger,
      files: NO_FILES,
      sources: NO_SOURCES,
      authenticationSources: undefined,
      authorizer: undefined,
    },
    metrics,
    settingsOf(given),
    new TenantClaims(),
    new LoginQueue(clock),
  )
  const login = async (userName: string, password: string): Promise<string> =>
    (await security.login(credentialsOf(userName, password), DEFAULT_ADMISSION)).kind
  const pass = (ms: number): void => {
    nowMs += ms
  }
  return { security, login, pass, lines, counts }
}

/** Counts key derivations without performing them. */
class CountingHashing extends NodeHashing {
  derivations = 0

  override async scrypt(): Promise<Buffer> {
    this.derivations++
    return Buffer.alloc(32)
  }
}

const ANN = { user_name: 'ann', password: 'wonderland' }

test('only the correct password authenticates a user, and outcomes are counted', async () => {
  const stored = await hashWithScrypt(new NodeHashing(1), Buffer.from('builder'), Buffer.from('salt'))
  const { login, counts } = newSecurity({ users: [ANN, { user_name: 'bob', password_hash: formatStoredPassword(stored) }] })
  assert.deepEqual(
    [
      await login('ann', 'wonderland'),
      await login('ann', 'builder'),
      await login('bob', 'builder'),
      await login('bob', ''),
      await login('eve', 'x'),
    ],
    ['accepted', 'refused', 'accepted', 'refused', 'refused'],
  )
  assert.deepEqual([counts.get('accepted'), counts.get('refused')], [2, 3])
})

test('every login costs one key derivation, so timing does not reveal which users exist', async () => {
  const hashing = new CountingHashing(1)
  const hash = `scrypt$16384$8$1$c2FsdA==$${Buffer.alloc(32, 1).toString('base64')}`
  const { login } = newSecurity({ users: [ANN, { user_name: 'bob', password_hash: hash }] }, hashing)
  for (const userName of ['ann', 'bob', 'eve']) {
    const before = hashing.derivations
    assert.equal(await login(userName, 'x'), 'refused')
    assert.equal(hashing.derivations, before + 1, userName)
  }
})

test('after failed logins even the correct password is throttled without being verified', async () => {
  const { login, pass, lines, counts } = newSecurity({ users: [ANN], login_attempts_max: 2 })
  assert.deepEqual(
    [await login('ann', 'x'), await login('ann', 'y'), await login('ann', 'wonderland')],
    ['refused', 'refused', 'throttled'],
  )
  pass(1000)
  assert.equal(await login('ann', 'wonderland'), 'accepted')
  assert.equal(counts.get('throttled'), 1)
  assert.equal(lines.filter(({ fields }) => fields?.['wait_ms'] === 1000).length, 1)
  assert.match(JSON.stringify(lines), /all clients of this user at this address must wait.*login_attempts_max/)
})

test('the maximum backoff and the attempt limit can be changed at run time', async () => {
  const { login, pass, security, lines } = newSecurity({ users: [ANN], login_attempts_max: 1, login_backoff_max: '1500ms' })
  const waits = (): readonly unknown[] => lines.flatMap(({ fields }) => fields?.['wait_ms'] ?? [])
  for (const waitMs of [1000, 1500, 1500]) {
    await login('ann', 'x')
    pass(waitMs)
  }
  assert.deepEqual(waits(), [1000, 1500, 1500])
  await security.reload(settingsOf({ users: [ANN], login_attempts_max: 0 }))
  for (let at = 0; at < 20; at++) assert.equal(await login('ann', 'x'), 'refused')
})

test('no password, right or wrong, is in any line of the log', async () => {
  const { login, lines, security } = newSecurity({ users: [ANN], login_attempts_max: 1 })
  for (const password of ['wonderland', 'guess-1', 'guess-2']) await login('ann', password)
  await security.reload(settingsOf({ users: [{ user_name: 'ann', password: 'another' }] }))
  assert.ok(lines.length > 2)
  for (const word of ['wonderland', 'guess', 'another']) assert.ok(!JSON.stringify(lines).includes(word), word)
})

test('a full login queue answers "server busy", which does not count as an attempt', async () => {
  const hashing = new CountingHashing(1)
  hashing.scrypt = () => Promise.reject(new PlatformError(ERROR_CODES.quotaExceeded, 'too many'))
  const hash = `scrypt$16384$8$1$c2FsdA==$${Buffer.alloc(32, 1).toString('base64')}`
  const { login } = newSecurity({ users: [{ user_name: 'bob', password_hash: hash }], login_attempts_max: 1 }, hashing)
  for (let at = 0; at < 5; at++) assert.equal(await login('bob', 'x'), 'busy')
})

test('the first authenticator that knows the user decides, and one that fails refuses', async () => {
  const { security } = newSecurity({})
  assert.equal(security.hasUsers(DEFAULT_ADMISSION), false)
  const account = { userName: 'ann', source: 'users' as const, superuser: false, revision: '', stored: undefined }
  const says = (verdict: Awaited<ReturnType<Authenticator['check']>>): Authenticator => ({ name: verdict.kind, check: async () => verdict })
  const fails: Authenticator = { name: 'broken', check: () => Promise.reject(new Error('unreachable')) }
  const lines: LogFields[] = []
  const logger = { log: (_level: string, _message: string, fields: LogFields = {}) => void lines.push(fields), scope: () => logger }
  const failures = new FailureLog(new NodeClock(), logger)
  const decide = async (...authenticators: readonly Authenticator[]): Promise<string> =>
    (await new AuthenticatorChain(authenticators, failures).check(credentialsOf('ann', ''))).kind
  const [accepted, refused, unknown] = [says({ kind: 'accepted', account }), says({ kind: 'refused' }), says({ kind: 'unknown' })]
  assert.equal(await decide(unknown, accepted, refused), 'accepted')
  assert.equal(await decide(unknown, refused, accepted), 'refused')
  assert.equal(await decide(unknown, unknown), 'refused')
  assert.equal(await decide(fails, accepted), 'failed')
  assert.equal(await decide(accepted, fails), 'accepted')
  assert.equal(await decide(fails), 'failed')
  assert.deepEqual(lines, [{ source: 'broken', user: 'ann' }], 'one line for each source and minute')
})

test('once users exist, anonymous clients must be allowed explicitly', () => {
  assert.equal(newSecurity({}).security.allowsAnonymous(DEFAULT_ADMISSION), true)
  assert.equal(newSecurity({ users: [ANN] }).security.allowsAnonymous(DEFAULT_ADMISSION), false)
  assert.equal(newSecurity({ users: [ANN], allow_anonymous: true }).security.allowsAnonymous(DEFAULT_ADMISSION), true)
})

test('Q22 a review reports removed users and changed passwords, and updates the other accounts', async () => {
  const { security } = newSecurity({ users: [ANN, { user_name: 'bob', password: 'b' }, { user_name: 'cid', password: 'c' }] })
  const accesses = await Promise.all(
    [
      ['ann', 'wonderland'],
      ['bob', 'b'],
      ['cid', 'c'],
    ].map(async ([userName = '', password = '']) => {
      const verdict = await security.login(credentialsOf(userName, password), DEFAULT_ADMISSION)
      assert.ok(verdict.kind === 'accepted')
      return security.accessOf({ clientId: userName, userName, address: ADDRESS }, verdict.account)
    }),
  )
  const anonymous = security.accessOf({ clientId: 'x', userName: undefined, address: ADDRESS }, undefined)
  const acl = [{ permission: 'deny', action: 'all' }]
  const changed = await security.reload(
    settingsOf({
      users: [
        { user_name: 'bob', password: 'new' },
        { user_name: 'cid', password: 'c', superuser: true },
      ],
      acl,
    }),
  )
  assert.equal(changed, true)
  assert.deepEqual(
    accesses.map((access) => security.review(access)),
    ['removed', 'changed', 'good'],
  )
  assert.equal(accesses[2]?.mayPublish('a', 0, false), true)
  assert.equal(security.review(anonymous), 'removed')
})

test('a reload that changes nothing asks for no review', async () => {
  const { security } = newSecurity({ users: [ANN], acl: [{ permission: 'deny', action: 'all', qos: [2] }] })
  const { version } = security
  assert.equal(await security.reload(settingsOf({ users: [{ ...ANN }], acl: [{ permission: 'deny', action: 'all', qos: [2] }] })), false)
  assert.equal(security.version, version)
})

test('a reload reads only the users and compiles only the rules that are new', async () => {
  const reads = new Set<string>()
  /** Records each read of a property that only indexing or compiling needs. */
  const watched = <Row extends object>(name: string, row: Row, key: string): Row =>
    Object.defineProperty({ ...row }, key, { get: () => void reads.add(name) })
  const base = settingsOf({ users: [ANN, { user_name: 'bob', password: 'b' }], acl: [{ permission: 'deny', action: 'all', qos: [2] }] })
  const [ann, bob] = base.users.map((user) => watched(user.userName, user, 'listeners'))
  const [old, added] = ['old', 'added'].map((name) => watched(name, base.acl[0] ?? assert.fail(), 'exactFilters'))
  assert.ok(ann && bob && old && added)
  const { security } = newSecurity({})
  const readsOf = async (users: typeof base.users, acl: typeof base.acl): Promise<string[]> => {
    reads.clear()
    await security.reload({ ...base, users, acl })
    return [...reads].sort()
  }
  assert.deepEqual(await readsOf([ann], [old]), ['ann', 'old'])
  assert.deepEqual(await readsOf([ann, bob], [old]), ['bob'])
  assert.deepEqual(await readsOf([ann, bob], [added, old]), ['added'])
  assert.equal((await security.login(credentialsOf('bob', 'b'), DEFAULT_ADMISSION)).kind, 'accepted')
})

test('a new user asks for a review only if it can concern a connected client', async () => {
  const bob = { user_name: 'bob', password: 'b' }
  const asksForReview = (users: readonly object[], changes = {}): Promise<boolean> => {
    const { security } = newSecurity({ users, allow_anonymous: true })
    const settingsWith = (all: readonly object[]) => ({ ...settingsOf({ users: all, allow_anonymous: true }), ...changes })
    return security.reload(settingsWith(users)).then(() => security.reload(settingsWith([...users, bob])))
  }
  assert.equal(await asksForReview([ANN]), false)
  assert.equal(await asksForReview([]), true)
  assert.equal(await asksForReview([ANN], { certificateIdentity: 'cn' }), true)
})

test('Q22 a will message is published only if its author still exists and has permission', async () => {
  const will = {
    topic: 'wills/ann',
    qos: 1,
    retain: false,
    payload: Buffer.alloc(0),
    headers: Buffer.alloc(0),
    delaySeconds: 0,
    messageExpirySeconds: undefined,
  }
  const { security, counts } = newSecurity({
    users: [ANN],
    acl: [{ permission: 'allow', action: 'publish', topics: ['wills/%u'] }],
    acl_default: 'deny',
  })
  const author = { userName: 'ann', source: 'users' as const, address: ADDRESS }
  const nodes = { share: () => undefined } as unknown as ClusterQueries
  const deferred = new DeferredPermissions(security, { refused: () => {} }, nodes, true)
  assert.equal(await deferred.mayPublish('will', { clientId: 'c', ...will, author }), true)
  assert.equal(await deferred.mayPublish('will', { clientId: 'c', ...will, topic: 'wills/bob', author }), false)
  assert.equal(await deferred.mayPublish('will', { clientId: 'c', ...will, author: { ...author, userName: 'bob' } }), false)
  assert.equal(await deferred.mayPublish('will', { clientId: 'c', ...will }), false)
  await security.reload(settingsOf({ users: [ANN], acl_default: 'deny' }))
  assert.equal(await deferred.mayPublish('will', { clientId: 'c', ...will, author }), false)
  assert.equal(counts.get('will'), 4)
})

test('each listener configures anonymous access and which certificate field is the user name', () => {
  const { security } = newSecurity({ users: [ANN] })
  const certificate = { commonName: 'meter', subject: 'CN=meter,O=Example', dnsNames: [], uris: [], emails: [] }
  const open = { ...DEFAULT_ADMISSION, allowAnonymous: true, identity: 'dn' } as const
  assert.equal(security.allowsAnonymous(open), true)
  assert.equal(security.accountOf(certificate, DEFAULT_ADMISSION), undefined)
  assert.equal(security.accountOf(certificate, open)?.userName, 'CN=meter,O=Example')
  assert.equal(security.accountOf(certificate, { ...open, authenticators: ['password'] }), undefined)
  const review = (admission: typeof open | typeof DEFAULT_ADMISSION, account = security.accountOf(certificate, open)) =>
    security.review(security.accessOf({ clientId: 'c', userName: account?.userName, address: ADDRESS }, account, admission))
  assert.deepEqual([review(open), review(DEFAULT_ADMISSION)], ['good', 'removed'])
  const anonymous = (admission: typeof open | typeof DEFAULT_ADMISSION) =>
    security.review(security.accessOf({ clientId: 'c', userName: undefined, address: ADDRESS }, undefined, admission))
  assert.deepEqual([anonymous(open), anonymous(DEFAULT_ADMISSION)], ['good', 'removed'])
})
