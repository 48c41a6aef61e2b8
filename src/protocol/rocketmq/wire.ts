// SPDX-License-Identifier: Apache-2.0
// The enumerations and time values of the RocketMQ API. Its messages are declared in contract/proto/rocketmq.proto.
import type { Time } from '#contract/proto/generated/rocketmq'

export const MESSAGE_TYPE = Object.freeze({ unspecified: 0, normal: 1, fifo: 2, delay: 3, transaction: 4 })
export const CLIENT_TYPE = Object.freeze({ producer: 1, pushConsumer: 2, simpleConsumer: 3 })
export const ENCODING = Object.freeze({ identity: 1, gzip: 2 })
export const RESOLUTION = Object.freeze({ commit: 1, rollback: 2 })
export const PERMISSION_READ_WRITE = 4
export const DIGEST_MD5 = 2

export const timeOf = (ms: number): Time => ({ seconds: Math.floor(ms / 1000), nanos: Math.floor(ms % 1000) * 1e6 })

export const msOf = ({ seconds, nanos }: Time): number => seconds * 1000 + Math.floor(nanos / 1e6)
