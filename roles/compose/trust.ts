// SPDX-License-Identifier: Apache-2.0
// Connects peer verification (join tokens and disk identities) to the metadata service.
import type { Component } from '#base/component'
import type { Ports } from '#base/port/ports'
import type { RpcServer } from '#contract/client/cluster/rpc'
import { LineageService, type MetaService, UsedTokens } from '#meta'
import type { RaftGroup, ReplicaModes } from '#raft'
import type { JoinService } from '#server'
import type { DiskGuard } from '../cluster/disk-guard.ts'
import { membersOf } from './meta.ts'

/** `early` starts before consensus, `late` needs the metadata. */
export function composeTrust(
  ports: Ports,
  { server, joins, guard }: { readonly server: RpcServer; readonly joins?: Pick<JoinService, 'open'>; readonly guard?: DiskGuard },
  { tables, members }: MetaService,
  metadata: RaftGroup,
  holdings: ReplicaModes,
): { readonly early: readonly Component[]; readonly late: readonly Component[] } {
  const tokens = new UsedTokens(ports.clock, tables)
  joins?.open(tokens)
  if (guard === undefined) return { early: [], late: [tokens] }
  guard.hasQuorum = () => metadata.status().leader !== 0
  const service = new LineageService(ports, tables, server, {
    peers: guard.peers,
    isRemoved: async (node) => !membersOf(metadata).includes(node) && (await members.incarnations()).some((life) => life.node === node),
    resetReplica: (group, node) => holdings.set(group, node, 'newest'),
  })
  return { early: [guard], late: [service, tokens] }
}
