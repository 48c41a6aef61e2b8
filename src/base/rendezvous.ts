// SPDX-License-Identifier: Apache-2.0
// Rendezvous hashing: all nodes compute the same owner for a key from the same node list.
import { crc32c } from './binary/crc32c.ts'

/** `nodes` is ascending and not empty. */
export function rendezvousOwner(nodes: readonly number[], key: string): number {
  let chosen = nodes[0] as number
  if (nodes.length === 1) return chosen
  const sum = crc32c(Buffer.from(key))
  let highest = -1
  for (const node of nodes) {
    const weight = mix(sum ^ mix(node))
    if (weight <= highest) continue
    highest = weight
    chosen = node
  }
  return chosen
}

/** Weighted rendezvous hashing: the candidate with the highest score for a key's hash owns the key, with a chance proportional to its weight. */
export const rendezvousScore = (keyHash: number, candidateHash: number, weight: number): number =>
  -weight / Math.log((mix(keyHash ^ mix(candidateHash)) + 0.5) / 2 ** 32)

/** The last step of MurmurHash3. A CRC is linear: without this, keys that differ in one digit would favour the same nodes. */
function mix(value: number): number {
  const first = Math.imul(value ^ (value >>> 16), 0x85ebca6b)
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35)
  return (second ^ (second >>> 16)) >>> 0
}
