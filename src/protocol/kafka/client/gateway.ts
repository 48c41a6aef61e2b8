// SPDX-License-Identifier: Apache-2.0
// Implements `KafkaGateway` for connectors. It needs only ports, so it also works on a node that serves no Kafka clients.
import { Slicer } from '#base/async/slicer'
import type { Compression } from '#base/port/compression'
import type { KafkaGateway } from '#contract/client/kafka-gateway'
import type { ClientPorts } from './broker-connection.ts'
import { obstacleOf } from './client-error.ts'
import { Consumer } from './consumer/consumer.ts'
import { KafkaClient } from './kafka-client.ts'
import { Producer } from './producer.ts'

export function createKafkaGateway(ports: ClientPorts & { readonly compression: Compression }): KafkaGateway {
  const { clock, compression } = ports
  const slicer = new Slicer(clock)
  return {
    open: (cluster) => {
      const client = new KafkaClient(ports, cluster)
      const producer = new Producer({ client, clock, compression }, cluster.timeoutMs)
      return {
        identify: () => client.metadata([]).then(({ clusterId }) => ({ kind: 'identified', clusterId }), obstacleOf),
        produce: (records, codec) => producer.produce(records, codec),
        consume: (subscription, listener) => new Consumer({ client, clock, compression, slicer }, subscription, listener),
        close: () => client.close(),
      }
    },
  }
}
