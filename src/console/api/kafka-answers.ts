// SPDX-License-Identifier: Apache-2.0
// The shapes of the answers about Kafka topics and consumer groups.

export interface KafkaTopic {
  readonly name: string
  /** Of a view. */
  readonly filter?: string
  readonly partitions: number
  readonly replicas: number
  readonly messages?: number
  readonly bytes?: number
  readonly settings: Readonly<Record<string, string>>
}

export interface KafkaPartition {
  readonly partition: number
  readonly leader?: number
  readonly replicas: readonly number[]
  readonly firstOffset: number
  readonly endOffset: number
  readonly bytes?: number
}

export interface KafkaTopicSetting {
  readonly name: string
  readonly value: string
  readonly isSet: boolean
  readonly effect?: string
}

export interface KafkaGroupSummary {
  readonly name: string
  readonly state: 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Reconciling' | 'Stable'
  readonly coordinator: number
  readonly memberCount: number
  readonly topics: readonly string[]
  readonly lag: number
}

export interface KafkaMember {
  readonly memberId: string
  readonly instanceId?: string
  readonly clientId: string
  readonly address: string
  readonly assignment: readonly { readonly topic: string; readonly partitions: readonly number[] }[]
}

export interface KafkaGroup extends KafkaGroupSummary {
  readonly members: readonly KafkaMember[]
}

export interface KafkaGroupOffset {
  readonly topic: string
  readonly partition: number
  readonly offset?: number
  readonly committedAt?: string
  readonly endOffset: number
  readonly lag?: number
  readonly memberId?: string
}
