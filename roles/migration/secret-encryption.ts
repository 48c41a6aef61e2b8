// SPDX-License-Identifier: Apache-2.0
// Once an upgrade is finalized, encrypts the secrets that earlier releases have stored, and erases their clear text from all that a
// backup copies: the tables, the history of the key-value store, and each node's write-ahead log (D-3961).
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { ignoreFailure } from '#base/error'
import type { Ports } from '#base/port/ports'
import { replaceFile } from '#base/replace-file'
import type { TenantTable } from '#broker'
import type { SecretEntry } from '#contract/client/cluster/stored-secrets'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { HISTORY_RESET_KEY, type MetaService, type SecretTables } from '#meta'
import type { RaftHost } from '#raft'
import { renewTokenKey, TOKEN_KEY_SECRETS } from '#server'
import { SECRET_FORMS } from '../wiring/secret-forms.ts'

export interface EncryptionDeps {
  readonly meta: MetaService
  readonly tenants: TenantTable
  readonly host: Pick<RaftHost, 'eraseDurable'>
  /** True on the leader of the root group. */
  readonly leads: () => boolean
}

const ROUND_MS = 500
/** Exists once this node has erased its write-ahead log. */
const ERASED_FILE = 'secrets-erased'

export class SecretEncryption implements Component {
  readonly name = 'secret encryption'
  readonly #ports: Ports
  readonly #config: Config
  readonly #secrets: SecretTables
  readonly #deps: EncryptionDeps
  readonly #rounds: PeriodicTask

  constructor(ports: Ports, config: Config, secrets: SecretTables, deps: EncryptionDeps) {
    this.#ports = ports
    this.#config = config
    this.#secrets = secrets
    this.#deps = deps
    const round = (): Promise<void> => this.#round().catch(ignoreFailure)
    this.#rounds = new PeriodicTask(ports.clock, ROUND_MS, round, () => secrets.isEncrypting)
  }

  async start(): Promise<void> {
    if (this.#deps.meta.compatibility.has('secretsWereClear') && !(await this.#ports.disk.exists(ERASED_FILE))) this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  async #round(): Promise<void> {
    const { meta, tenants, host, leads } = this.#deps
    if ((await meta.kv.get(HISTORY_RESET_KEY, { consistency: 'stale' })).item === undefined) {
      if (!leads()) return
      await tenants.upToDate()
      const others = [...tenants.all()].filter(({ isUsed }) => isUsed).map(({ id }) => id)
      for (const tenant of [DEFAULT_TENANT, ...others]) await this.#encrypt(tenant)
      await meta.kv.put(HISTORY_RESET_KEY, Buffer.alloc(0))
    }
    if (!this.#rounds.isRunning) return
    await host.eraseDurable()
    await replaceFile(this.#ports.disk, ERASED_FILE, Buffer.alloc(0))
    this.#rounds.stop()
    this.#ports.logger.log('info', 'the stored secrets are encrypted')
  }

  async #encrypt(tenant: TenantId): Promise<void> {
    const settings = this.#deps.meta.openSettings(tenant)
    const renew = (entry: SecretEntry): SecretEntry => renewTokenKey(this.#ports, entry, this.#config.admin.tokenLifetime)
    try {
      for (const form of SECRET_FORMS)
        for (const name of await this.#secrets.encryptAll(settings.tables, form, form === TOKEN_KEY_SECRETS ? renew : undefined))
          this.#ports.logger.log('error', 'an entry is too large to encrypt its secrets: shorten it', { tenant, table: form.table, name })
    } finally {
      settings.close()
    }
  }
}
