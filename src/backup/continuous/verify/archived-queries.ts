// SPDX-License-Identifier: Apache-2.0
// Asks every engine what it has found among the packs and intake objects of the logs that it leads.
import { ignoreFailure } from '#base/error'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { ArchivedFindings, ArchivedObject } from '#contract/client/kept-points'
import type { VerifierDeps } from './point-verifier.ts'

type Queries = { findings(suspects: readonly ArchivedObject[], isUrgent: boolean): Promise<ArchivedFindings> }

/** Longer than an engine waits for an urgent pass. */
const URGENT_MS = 12_000

/** The marks of an engine that does not respond stay as they are. */
export function shareArchivedFindings(nodes: ClusterQueries, local: Queries, serving: () => readonly number[]): VerifierDeps['archived'] {
  const engines = nodes.share<Queries>('archiveChecks', { findings: (suspects, isUrgent) => local.findings(suspects, isUrgent) })
  return async (suspects, isUrgent) => {
    const ask = (node: number) => engines.at(node, 'findings', [suspects, isUrgent], isUrgent ? URGENT_MS : undefined).catch(ignoreFailure)
    return (await Promise.all(serving().map(ask))).flatMap((findings) => findings ?? [])
  }
}
