// SPDX-License-Identifier: Apache-2.0
// Makes a copied log that of a cluster of its own: one node is the only member of all groups, whoever belonged to them before. For logs that no node uses.
import { assert, must } from '#base/assert'
import { type ConfChange, changedConf, encodeConfChange, isJoint, LEAVE_JOINT, membersOf } from '../core/conf-change.ts'
import { Membership } from '../core/membership.ts'
import { CONF_NONE, type ConfState, type Entry, type GroupId, type LogIndex, NODE_NONE, type NodeId } from '../core/message.ts'
import type { GroupWrite, LogStore, RecoveredGroup } from '../log-store.ts'

/** Opens the store and closes it. What other members had not confirmed is committed, too: nobody else will. Rejects as `LogStore.open` and `write` do. */
export async function makeSoleMember(store: LogStore, node: NodeId): Promise<void> {
  const writes = (await store.open()).flatMap((recovered) => takeOver(recovered, node))
  if (writes.length > 0) await store.write(writes, { sync: true })
  await store.close()
}

/**
 * Gives states that have come without their logs an empty log each, with this node as the only member. `applied`: the index that the state of each group has come to. It is
 * above 0, so a member that joins later is sent the state. Opens the store, which must have none of these groups, and closes it.
 */
export async function beginLogs(store: LogStore, node: NodeId, applied: ReadonlyMap<GroupId, LogIndex>): Promise<void> {
  const term = 1
  const conf = { ...CONF_NONE, voters: [node] }
  const writes = [...applied].map(([group, index]): GroupWrite => {
    assert(index > 0, 'a state without a log has applied something')
    return { group, entries: [], hardState: { term, vote: NODE_NONE, commit: index }, start: { index, term, conf } }
  })
  await store.open()
  await store.write(writes, { sync: true })
  await store.close()
}

function takeOver({ group, hardState, start, lastIndex, confEntries }: RecoveredGroup, node: NodeId): readonly GroupWrite[] {
  let { conf } = new Membership(node, start, lastIndex, confEntries)
  const term = hardState.term + 1
  const entries: Entry[] = []
  for (let change = nextChange(conf, node); change !== undefined; change = nextChange(conf, node)) {
    conf = must(changedConf(conf, change), 'each of these changes can be made')
    entries.push({ index: lastIndex + entries.length + 1, term, kind: 'conf', data: encodeConfChange(change) })
  }
  if (entries.length === 0) return []
  return [{ group, entries, hardState: { term, vote: NODE_NONE, commit: lastIndex + entries.length } }]
}

/** One step at a time: none of them needs the consent of others. */
function nextChange(conf: ConfState, node: NodeId): ConfChange | undefined {
  if (isJoint(conf)) return LEAVE_JOINT
  if (!conf.voters.includes(node)) return [{ kind: 'addVoter', node }]
  const other = membersOf(conf).find((member) => member !== node)
  return other === undefined ? undefined : [{ kind: 'remove', node: other }]
}
