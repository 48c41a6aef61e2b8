// SPDX-License-Identifier: Apache-2.0
// The key with which all nodes sign the tokens of logins.
import type { Ports } from '#base/port/ports'
import { isJsonObject } from '#base/text/json'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { SecretEntry, SecretForm, StoredSecrets } from '#contract/client/cluster/stored-secrets'

interface TokenKeyEntry extends SecretEntry {
  /** In hex. */
  readonly key?: string
  /** The key that `key` has replaced. It signs until all nodes must have the new one, and verifies until its tokens have expired. */
  readonly former?: { readonly key: string; readonly signsUntilMs: number; readonly verifiesUntilMs: number }
}

const ROW = 'token-key'
const KEY_BYTES = 32
const HANDOVER_MS = 10_000

/** Release 0.4.0 stores and reads the key as a string. */
export const TOKEN_KEY_SECRETS: SecretForm<TokenKeyEntry> = {
  table: 'admin-secrets',
  read: (value) => (typeof value === 'string' ? { key: value } : isJsonObject(value) ? value : undefined),
  withoutSecrets: () => ({}),
  describe: () => undefined,
}

type KeyPorts = Pick<Ports, 'clock' | 'random'>

const newKey = ({ random }: KeyPorts): string => random.bytes(KEY_BYTES).toString('hex')

/** Replaces a key that earlier backups have in clear text, and ends no login. */
export function renewTokenKey(ports: KeyPorts, { key }: TokenKeyEntry, tokenLifetimeMs: number): TokenKeyEntry {
  const signsUntilMs = ports.clock.realtime() + HANDOVER_MS
  return {
    key: newKey(ports),
    ...(key !== undefined && { former: { key, signsUntilMs, verifiesUntilMs: signsUntilMs + tokenLifetimeMs } }),
  }
}

export class TokenKey {
  readonly #ports: KeyPorts
  readonly #secrets: StoredSecrets
  readonly #table: ClusterTable<TokenKeyEntry>
  /** Proposed if the cluster has no key, and used while this node cannot decrypt the cluster's. */
  readonly #own: string

  constructor(ports: KeyPorts, tables: ClusterTables, secrets: StoredSecrets) {
    this.#ports = ports
    this.#secrets = secrets
    this.#table = secrets.open(tables, TOKEN_KEY_SECRETS)
    this.#own = newKey(ports)
  }

  /** A key that no node can decrypt, as after a restore, is replaced, which ends all logins. */
  async start(changed: () => void): Promise<void> {
    const [table, key] = [this.#table, this.#own]
    const isLocked = (): boolean => table.entries.get(ROW)?.encrypted !== undefined
    await table.watch(changed)
    if (!table.entries.has(ROW)) await table.add(ROW, this.#secrets.isEncrypting ? { key } : (key as TokenKeyEntry))
    if (isLocked()) await this.#secrets.prepare()
    if (isLocked()) await table.put(ROW, { key })
  }

  get signing(): Buffer {
    const { key = this.#own, former } = this.#table.entries.get(ROW) ?? {}
    return Buffer.from(former !== undefined && this.#ports.clock.realtime() < former.signsUntilMs ? former.key : key, 'hex')
  }

  get verifying(): readonly Buffer[] {
    const { key = this.#own, former } = this.#table.entries.get(ROW) ?? {}
    const keys = former !== undefined && this.#ports.clock.realtime() < former.verifiesUntilMs ? [key, former.key] : [key]
    return keys.map((text) => Buffer.from(text, 'hex'))
  }
}
