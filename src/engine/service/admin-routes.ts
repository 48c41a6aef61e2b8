// SPDX-License-Identifier: Apache-2.0
// The engine's admin API routes.
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { TopicDirectory } from '#contract/client/directory/topic-directory'
import type { ApiRoute } from '#contract/http/route'
import { type Storage, storageRoutes } from '../admin/storage-admin.ts'
import { topicRoutes } from '../admin/topics-admin.ts'

export const engineRoutes = (nodes: ClusterQueries, topics: TopicDirectory, storage: Storage): readonly ApiRoute[] => [
  ...topicRoutes(topics),
  ...storageRoutes(nodes, storage),
]
