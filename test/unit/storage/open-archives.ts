// SPDX-License-Identifier: Apache-2.0
// Archives as a node opens them, with its real ports.
import assert from 'node:assert/strict'
import { loadConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import type { PackStore } from '#contract/client/pack-store'
import { CryptoRandom, NodeBackends, NodeClock, NodeFileReader, NodeHashing } from '#runtime'
import { type ArchivePorts, ConfiguredArchives } from '#storage'
import type { TestScope } from '../../cluster/server-process.ts'

/** The keys of an [[archive]] table. Its name is 'cold' unless it says otherwise. */
export type Table = Readonly<Record<string, string>>

export function configOf(tables: readonly Table[], ...settings: readonly string[]): Config {
  const outcome = loadConfig({ settings: [`archive=${JSON.stringify(tables.map((table) => ({ name: 'cold', ...table })))}`, ...settings] })
  assert.ok(outcome.kind === 'loaded', JSON.stringify(outcome))
  return outcome.config
}

export function openArchives(context: TestScope, table: Table, ports: Partial<ArchivePorts> = {}): ConfiguredArchives {
  const logger: Logger = { log: () => {}, scope: () => logger }
  const real = { clock: new NodeClock(), random: new CryptoRandom(), hashing: new NodeHashing(1), files: new NodeFileReader() }
  const archives = new ConfiguredArchives(
    { ...real, logger, backends: new NodeBackends(), disk: undefined, environment: {}, ...ports },
    configOf([table]),
  )
  context.after(() => archives.stop())
  return archives
}

export const storeOf = (archives: ConfiguredArchives): PackStore => archives.get('cold')?.store ?? assert.fail('there is no such archive')

export const openStore = (context: TestScope, table: Table, ports?: Partial<ArchivePorts>): PackStore =>
  storeOf(openArchives(context, table, ports))

/** Expects a failure, and resolves with its error message. */
export async function failure(call: Promise<unknown>, code: keyof typeof ERROR_CODES, message = /./): Promise<string> {
  const error = await call.then(
    () => assert.fail(`it did not fail with ${code}`),
    (thrown: unknown) => thrown,
  )
  assert.ok(isPlatformError(error, ERROR_CODES[code]), `${code}: ${error}`)
  assert.match(error.message, message)
  return error.message
}
