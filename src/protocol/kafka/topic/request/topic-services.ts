// SPDX-License-Identifier: Apache-2.0
// The requests about topics, their settings and the cluster.
import type { Service } from '../../service.ts'
import type { TopicDeps } from '../topic-deps.ts'
import { alterConfigsService, incrementalAlterConfigsService } from './alter-configs.ts'
import { createPartitionsService, createTopicsService } from './create-topics.ts'
import { deleteRecordsService } from './delete-records.ts'
import { deleteTopicsService } from './delete-topics.ts'
import { describeClusterService, describeLogDirsService } from './describe-cluster.ts'
import { describeConfigsService } from './describe-configs.ts'
import { describeProducersService } from './describe-producers.ts'
import { describeQuorumService } from './describe-quorum.ts'
import { describeTopicPartitionsService } from './describe-topic-partitions.ts'
import { electLeadersService } from './elect-leaders.ts'
import { listConfigResourcesService } from './list-config-resources.ts'
import { metadataService } from './metadata.ts'
import { alterPartitionReassignmentsService, listPartitionReassignmentsService } from './reassignments.ts'

export const topicServices = (deps: TopicDeps): readonly Service[] => [
  metadataService(deps),
  describeTopicPartitionsService(deps),
  describeQuorumService(deps),
  electLeadersService(deps),
  alterPartitionReassignmentsService(deps),
  listPartitionReassignmentsService(deps),
  createTopicsService(deps),
  createPartitionsService(deps),
  deleteTopicsService(deps),
  deleteRecordsService(deps),
  describeConfigsService(deps),
  listConfigResourcesService(deps),
  alterConfigsService(deps),
  incrementalAlterConfigsService(deps),
  describeClusterService(deps),
  describeLogDirsService(deps),
  describeProducersService(deps),
]
