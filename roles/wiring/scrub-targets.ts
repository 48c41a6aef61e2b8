// SPDX-License-Identifier: Apache-2.0
// Gives the engine's scrubber access to the Raft log files and the metadata key range.
import type { ScrubTargets } from '#engine'
import { META_RANGE } from '#meta'
import type { RaftHost } from '#raft'

/** `firstGroup` is the Raft group id of log 0. */
export const scrubTargets = (host: RaftHost, firstGroup: number): ScrubTargets => ({
  files: async (cursorOf) => {
    const { damaged, verified } = await host.scrub(cursorOf)
    return {
      damaged: damaged.map(({ path, offset, text, entries }) => {
        const logs = entries
          .filter(({ group }) => group >= firstGroup)
          .map(({ group, from, to }) => ({ log: group - firstGroup, from, to }))
        return { path, offset, text, entries: logs }
      }),
      verified: new Map(verified.map(({ group, before }) => [group - firstGroup, before])),
    }
  },
  hasPeers: () => host.groups().some(({ conf }) => conf.voters.length > 1),
  ranges: [{ name: 'metadata', range: META_RANGE }],
})
