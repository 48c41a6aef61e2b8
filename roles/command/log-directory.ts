// SPDX-License-Identifier: Apache-2.0
// Maps a message log to the directory of its Raft log, for commands that build a data directory.
import type { LogKind } from '#engine'
import { SEGMENT_DIRECTORY, WAL_DIRECTORY } from '../compose/node.ts'
import { directoryOf } from '../wiring/independent-groups.ts'

export const directoryOfLog = (log: number, { storage, isStripe }: LogKind): string =>
  storage !== 'segment' ? WAL_DIRECTORY : isStripe ? SEGMENT_DIRECTORY : directoryOf(log)
