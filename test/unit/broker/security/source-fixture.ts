// SPDX-License-Identifier: Apache-2.0
// Security with real external authentication sources and a settable clock.

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { DEFAULT_ADMISSION } from '#base/config/listener'
import { loadConfig } from '#base/config/load'
import type { LogFields } from '#base/port/logger'
import { CryptoRandom, NodeClock, NodeFileReader, NodeHashing, NodeSources, PrometheusMetrics } from '#runtime'
import { createSecurityMetrics } from '../../../../src/broker/metric/security-metrics.ts'
import { LoginQueue } from '../../../../src/broker/security/login-queue.ts'
import { Security } from '../../../../src/broker/security/security.ts'
import { securitySettings } from '../../../../src/broker/security/security-settings.ts'
import { TenantClaims } from '../../../../src/broker/security/tenant-claims.ts'

export type Json = Readonly<Record<string, unknown>>

/** `authentication` and `security` are the sections of a configuration file. */
export function newSecurity(context: TestContext, authentication: Json, security: Json = {}) {
  const settingsOf = (table: Json) => {
    const outcome = loadConfig({ file: { name: 'test.toml', text: '', table } })
    assert.ok(outcome.kind === 'loaded', JSON.stringify(outcome))
    return securitySettings(outcome.config, 'default')
  }
  const lines: string[] = []
  const logger = {
    log: (_level: string, message: string, fields?: LogFields) => void lines.push(`${message} ${JSON.stringify(fields)}`),
    scope: () => logger,
  }
  const real = new NodeClock()
  let aheadMs = 0
  const clock = {
    monotonic: () => real.monotonic() + aheadMs,
    realtime: () => real.realtime() + aheadMs,
    after: (delayMs: number, fire: () => void) => real.after(delayMs, fire),
    endOfTurn: (fire: () => void) => real.endOfTurn(fire),
    endOfJob: (fire: () => void) => real.endOfJob(fire),
  }
  const ports = {
    clock,
    random: new CryptoRandom(),
    hashing: new NodeHashing(16),
    logger,
    files: new NodeFileReader(),
    sources: new NodeSources(),
    authenticationSources: undefined,
    authorizer: undefined,
  }
  const metrics = createSecurityMetrics(new PrometheusMetrics())
  const guard = new Security(ports, metrics, settingsOf({ authentication, security }), new TenantClaims(), new LoginQueue(ports.clock))
  context.after(() => guard.close())
  const login = (password: string, userName = 'ann') =>
    guard.login({ userName, password: Buffer.from(password), clientId: 'c', address: '192.0.2.1' }, DEFAULT_ADMISSION)
  const kind = async (password: string, userName?: string): Promise<string> => (await login(password, userName)).kind
  const access = async (password: string, userName?: string) => {
    const verdict = await login(password, userName)
    assert.ok(verdict.kind === 'accepted', JSON.stringify(verdict))
    return guard.accessOf({ clientId: 'c', userName: verdict.account.userName, address: '192.0.2.1' }, verdict.account)
  }
  const pass = (ms: number): void => {
    aheadMs += ms
  }
  const reload = (changed: Json, rest = security) => guard.reload(settingsOf({ authentication: changed, security: rest }))
  return { guard, login, kind, access, pass, reload, lines, ports }
}
