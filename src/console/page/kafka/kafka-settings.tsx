// SPDX-License-Identifier: Apache-2.0
// The pages of Kafka's client quotas and group configs, and what they share with the configs of topics.
import { ResourcePage } from '../../resource/resource-page.tsx'
import type { PageProps } from '../page.ts'

/** Kafka keeps every value as a string, so none needs quotes. */
export const CONFIGS = { settings: { additionalProperties: { type: 'string' } } }

export const isInMemory = (settings: Readonly<Record<string, string>>): boolean => settings['robustmq.storage'] === 'memory'

export const KafkaQuotasPage = (props: PageProps) => (
  <ResourcePage
    {...props}
    resource="kafka-quotas"
    title="Kafka quotas"
    note="Limit the rates of users and client ids"
    empty="There are no quotas."
  />
)

export const KafkaGroupSettingsPage = (props: PageProps) => (
  <ResourcePage
    {...props}
    resource="kafka-group-settings"
    title="Group settings"
    note="Kafka configs of consumer groups and share groups"
    empty="All groups have the default configs."
    form={{ schemas: CONFIGS }}
    addition={{ text: 'Add settings' }}
  />
)
