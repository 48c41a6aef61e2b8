// SPDX-License-Identifier: Apache-2.0
// Encodes join tokens as base64url JSON. A token lets a new node find the cluster and prove that an operator authorized it.
import { isNodeAddress } from '../address.ts'
import type { NodeAddress } from './key.ts'

export interface JoinToken {
  /** Unique id; only one node can redeem the token. */
  readonly id: string
  /** Expiry time. */
  readonly endsMs: number
  /** Proof key, known to the operator, the new node and holders of the cluster secret. */
  readonly key: Buffer
  readonly members: readonly NodeAddress[]
}

const VERSION = 1
const KEY_BYTES = 32

export function formatJoinToken({ id, endsMs, key, members }: JoinToken): string {
  const table = Object.fromEntries(members.map(({ node, address }) => [node, address]))
  const text = JSON.stringify({ version: VERSION, id, endsMs, key: key.toString('base64url'), members: table })
  return Buffer.from(text).toString('base64url')
}

/** Returns undefined for a malformed token or an unknown version. */
export function readJoinToken(text: string): JoinToken | undefined {
  try {
    const { version, id, endsMs, key, members } = JSON.parse(Buffer.from(text, 'base64url').toString()) as Readonly<Record<string, unknown>>
    const bytes = Buffer.from(String(key), 'base64url')
    const nodes = Object.entries(members ?? {}).map(([node, address]) => ({ node: Number(node), address: String(address) }))
    const areGood = nodes.length > 0 && nodes.every(({ node, address }) => Number.isSafeInteger(node) && isNodeAddress(address))
    if (version !== VERSION || typeof id !== 'string' || !Number.isSafeInteger(endsMs) || bytes.length !== KEY_BYTES || !areGood)
      return undefined
    return { id, endsMs: endsMs as number, key: bytes, members: nodes }
  } catch {
    return undefined
  }
}
