// SPDX-License-Identifier: Apache-2.0
// Stores an entry as its clear-text part with one more member, `encrypted`: the ciphertext of the JSON that completes it.
import { isSame } from '#base/config/same-value'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isJsonObject } from '#base/text/json'
import type { ClusterTable, ClusterTables, EntryCipher } from '#contract/client/cluster/cluster-table'
import type { SecretEntry, SecretForm, StoredSecrets } from '#contract/client/cluster/stored-secrets'
import type { KeyRing } from './key-ring.ts'

/** Entries that are rewritten concurrently, and so share Raft entries. */
const REWRITES_AT_ONCE = 64

export class SecretTables implements StoredSecrets {
  readonly #keys: KeyRing
  readonly #isEncrypting: () => boolean

  constructor(keys: KeyRing, isEncrypting: () => boolean) {
    this.#keys = keys
    this.#isEncrypting = isEncrypting
  }

  get isEncrypting(): boolean {
    return this.#isEncrypting()
  }

  open<Entry extends SecretEntry>(tables: Pick<ClusterTables, 'table'>, form: SecretForm<Entry>): ClusterTable<Entry> {
    return tables.table(form.table, readerOf(form), this.#cipherOf(form))
  }

  async prepare(): Promise<void> {
    await this.#keys.prepare()
  }

  /**
   * Encrypts the entries that have secrets in clear text, after `renew` has had its say. Resolves with the names of those that would
   * become too large.
   */
  async encryptAll<Entry extends SecretEntry>(
    tables: ClusterTables,
    form: SecretForm<Entry>,
    renew = (entry: Entry): Entry => entry,
  ): Promise<readonly string[]> {
    const table = tables.versionedTable(form.table, readerOf(form))
    const cipher = this.#cipherOf(form)
    const tooLarge: string[] = []
    const rewrite = async (name: string): Promise<void> => {
      for (let entry = table.entries.get(name); entry !== undefined && cipher.mustEncrypt(entry); entry = table.entries.get(name)) {
        const expected = new Map([[name, table.revisionOf(name)]])
        try {
          await table.commitIf(expected, new Map([[name, await cipher.encrypt(name, renew(entry))]]))
        } catch (error) {
          if (!isPlatformError(error, ERROR_CODES.tooLarge)) throw error
          return void tooLarge.push(name)
        }
      }
    }
    await table.watch(() => {})
    const names = [...table.entries.keys()]
    for (let at = 0; at < names.length; at += REWRITES_AT_ONCE) await Promise.all(names.slice(at, at + REWRITES_AT_ONCE).map(rewrite))
    return tooLarge
  }

  #cipherOf<Entry extends SecretEntry>(form: SecretForm<Entry>): EntryCipher<Entry> {
    const contextOf = (name: string): string => `${form.table}/${name}`
    return {
      mustEncrypt: (entry) => this.isEncrypting && entry.encrypted === undefined && !isSame(entry, form.withoutSecrets(entry)),
      encrypt: async (name, entry) => {
        const clear = form.withoutSecrets(entry)
        return { ...clear, encrypted: await this.#keys.encrypt(JSON.stringify(difference(entry, clear)), contextOf(name)) }
      },
      decrypt: (name, stored) => {
        if (stored.encrypted === undefined) return stored
        const { encrypted, ...clear } = stored
        const text = this.#keys.decrypt(encrypted, contextOf(name))
        return text === undefined ? stored : (merge(clear, JSON.parse(text)) as Entry)
      },
      watch: (listener) => this.#keys.watch(listener),
    }
  }
}

/** Reads an entry as it is stored. */
export const readerOf =
  <Entry extends SecretEntry>(form: SecretForm<Entry>) =>
  (value: unknown): Entry | undefined => {
    if (!isJsonObject(value) || typeof value['encrypted'] !== 'string') return form.read(value)
    const { encrypted, ...clear } = value
    const entry = form.read(clear)
    return entry && { ...entry, encrypted }
  }

/** The members of `whole`, at any depth, that `part` lacks or has with another value. */
function difference(whole: unknown, part: unknown): unknown {
  if (!isJsonObject(whole) || !isJsonObject(part)) return whole
  const changed = Object.entries(whole).filter(([key, value]) => !isSame(value, part[key]))
  return Object.fromEntries(changed.map(([key, value]) => [key, difference(value, part[key])]))
}

function merge(part: unknown, rest: unknown): unknown {
  if (!isJsonObject(part) || !isJsonObject(rest)) return rest
  return { ...part, ...Object.fromEntries(Object.entries(rest).map(([key, value]) => [key, merge(part[key], value)])) }
}
