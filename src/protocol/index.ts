// SPDX-License-Identifier: Apache-2.0
export { DefinitionsLoader } from './amqp/admin/definitions/startup/loader.ts'
export { readDefinitionsFile } from './amqp/admin/definitions/startup/read-file.ts'
export { amqpProtocol } from './amqp/compose.ts'
export { kafkaProtocol } from './kafka/compose.ts'
export { decompress } from './kafka/record/compression/decompress.ts'
export { entriesOfRestore, LEADER_EPOCHS_TABLE } from './kafka/topic/leader-epochs.ts'
export { mqttProtocol } from './mqtt/compose.ts'
export { rocketmqProtocol } from './rocketmq/compose.ts'
