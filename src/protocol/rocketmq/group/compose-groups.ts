// SPDX-License-Identifier: Apache-2.0
// The parts of consumer groups that run even without a RocketMQ port, for storage policy, retention and the admin API. They have no timers.
import type { RocketmqContext } from '../context.ts'
import { GroupProgress } from './group-progress.ts'
import { GroupStore } from './group-store.ts'
import { Members } from './members.ts'

export interface Groups {
  readonly store: GroupStore
  readonly progress: GroupProgress
  readonly members: Members
}

export const composeGroups = (context: RocketmqContext): Groups => ({
  store: new GroupStore(context),
  progress: new GroupProgress(context),
  members: new Members(context),
})
