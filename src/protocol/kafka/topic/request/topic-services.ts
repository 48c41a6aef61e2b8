// SPDX-License-Identifier: Apache-2.0
// The requests about topics, their settings and the cluster.
import type { Service } from '../../service.ts'
import type { TopicSide } from '../topic-side.ts'
import { alterConfigsService, incrementalAlterConfigsService } from './alter-configs.ts'
import { createPartitionsService, createTopicsService } from './create-topics.ts'
import { deleteRecordsService } from './delete-records.ts'
import { deleteTopicsService } from './delete-topics.ts'
import {
  describeClientQuotasService,
  describeClusterService,
  describeLogDirsService,
  listPartitionReassignmentsService,
  listTransactionsService,
} from './describe-cluster.ts'
import { describeConfigsService } from './describe-configs.ts'
import { describeProducersService } from './describe-producers.ts'
import { metadataService } from './metadata.ts'

export const topicServices = (side: TopicSide): readonly Service[] => [
  metadataService(side),
  createTopicsService(side),
  createPartitionsService(side),
  deleteTopicsService(side),
  deleteRecordsService(side),
  describeConfigsService(side),
  alterConfigsService(side),
  incrementalAlterConfigsService(side),
  describeClusterService(side),
  describeLogDirsService(side),
  describeProducersService(side),
  listPartitionReassignmentsService(),
  describeClientQuotasService(),
  listTransactionsService(),
]
