// SPDX-License-Identifier: Apache-2.0
// The edits that a configuration file needs before the migration, because it defines objects that an earlier release has stored.
import { keyAfter, prefixEnd } from '#base/binary/bytes'
import type { Config } from '#base/config/schema'
import { tenantFileEdits } from '#broker'
import { connectorFileEdits } from '#connector'
import type { StoredValues } from '#contract/change/file-edit'
import type { KvClient } from '#contract/client/kv-client'
import { CREATED_KEY } from '#meta'

/** One message for each. */
export async function requiredEdits(config: Config, stored: StoredValues): Promise<readonly string[]> {
  const edits = [...(await tenantFileEdits(config, stored)), ...(await connectorFileEdits(config, stored))]
  // Only an installation that records no creator can have such objects.
  if (edits.length === 0 || (await stored(CREATED_KEY.toString())).size > 0) return []
  return edits.map(({ list, name, text }) => `[[${list}]] '${name}': ${text}`)
}

/** Reads only the tenant of `kv`. */
export const valuesIn =
  (kv: Pick<KvClient, 'range'>): StoredValues =>
  async (prefix) => {
    const values = new Map<string, Buffer>()
    const lt = prefixEnd(Buffer.from(prefix))
    for (let gte: Buffer = Buffer.from(prefix); ; ) {
      const { items, more } = await kv.range({ gte, lt })
      for (const { key, value } of items) values.set(key.toString(), value)
      const last = items.at(-1)
      if (!more || last === undefined) return values
      gte = keyAfter(last.key)
    }
  }
