// SPDX-License-Identifier: Apache-2.0
// Generated from rocketmq.proto by `npm run proto`. Do not edit.
// biome-ignore-all format: two generated lines per message
import { ProtoFile } from '../message-codec.ts'

const file = new ProtoFile()

export interface Time { readonly seconds: number; readonly nanos: number }
export const Time = file.define<Time>('Time', { seconds: {"id":1,"type":"int64"}, nanos: {"id":2,"type":"int32"} })
export interface Status { readonly code: number; readonly message: string }
export const Status = file.define<Status>('Status', { code: {"id":1,"type":"int32"}, message: {"id":2,"type":"string"} })
export interface StatusResponse { readonly status: Status }
export const StatusResponse = file.define<StatusResponse>('StatusResponse', { status: {"id":1,"type":"Status"} })
export interface Resource { readonly resourceNamespace: string; readonly name: string }
export const Resource = file.define<Resource>('Resource', { resourceNamespace: {"id":1,"type":"string"}, name: {"id":2,"type":"string"} })
export interface Broker { readonly name: string; readonly id: number; readonly endpoints: Buffer }
export const Broker = file.define<Broker>('Broker', { name: {"id":1,"type":"string"}, id: {"id":2,"type":"int32"}, endpoints: {"id":3,"type":"bytes"} })
export interface MessageQueue { readonly topic: Resource; readonly id: number; readonly permission: number; readonly broker: Broker; readonly acceptMessageTypes: readonly number[] }
export const MessageQueue = file.define<MessageQueue>('MessageQueue', { topic: {"id":1,"type":"Resource"}, id: {"id":2,"type":"int32"}, permission: {"id":3,"type":"int32"}, broker: {"id":4,"type":"Broker"}, acceptMessageTypes: {"id":5,"type":"int32","rule":"repeated"} })
export interface QueryRouteRequest { readonly topic: Resource; readonly endpoints: Buffer }
export const QueryRouteRequest = file.define<QueryRouteRequest>('QueryRouteRequest', { topic: {"id":1,"type":"Resource"}, endpoints: {"id":2,"type":"bytes"} })
export interface QueryRouteResponse { readonly status: Status; readonly messageQueues: readonly MessageQueue[] }
export const QueryRouteResponse = file.define<QueryRouteResponse>('QueryRouteResponse', { status: {"id":1,"type":"Status"}, messageQueues: {"id":2,"type":"MessageQueue","rule":"repeated"} })
export interface Assignment { readonly messageQueue: MessageQueue }
export const Assignment = file.define<Assignment>('Assignment', { messageQueue: {"id":1,"type":"MessageQueue"} })
export interface QueryAssignmentRequest { readonly topic: Resource; readonly group: Resource; readonly endpoints: Buffer }
export const QueryAssignmentRequest = file.define<QueryAssignmentRequest>('QueryAssignmentRequest', { topic: {"id":1,"type":"Resource"}, group: {"id":2,"type":"Resource"}, endpoints: {"id":3,"type":"bytes"} })
export interface QueryAssignmentResponse { readonly status: Status; readonly assignments: readonly Assignment[] }
export const QueryAssignmentResponse = file.define<QueryAssignmentResponse>('QueryAssignmentResponse', { status: {"id":1,"type":"Status"}, assignments: {"id":2,"type":"Assignment","rule":"repeated"} })
export interface Property { readonly key: string; readonly value: string }
export const Property = file.define<Property>('Property', { key: {"id":1,"type":"string"}, value: {"id":2,"type":"string"} })
export interface Digest { readonly type: number; readonly checksum: string }
export const Digest = file.define<Digest>('Digest', { type: {"id":1,"type":"int32"}, checksum: {"id":2,"type":"string"} })
export interface DeadLetterQueue { readonly topic: string; readonly messageId: string }
export const DeadLetterQueue = file.define<DeadLetterQueue>('DeadLetterQueue', { topic: {"id":1,"type":"string"}, messageId: {"id":2,"type":"string"} })
export interface SystemProperties { readonly tag: string | undefined; readonly keys: readonly string[]; readonly messageId: string; readonly bodyDigest: Digest | undefined; readonly bodyEncoding: number; readonly messageType: number; readonly bornTimestamp: Time | undefined; readonly bornHost: string; readonly storeTimestamp: Time | undefined; readonly deliveryTimestamp: Time | undefined; readonly receiptHandle: string | undefined; readonly queueOffset: number | undefined; readonly invisibleDuration: Time | undefined; readonly deliveryAttempt: number | undefined; readonly messageGroup: string | undefined; readonly traceContext: string | undefined; readonly orphanedTransactionRecoveryDuration: Time | undefined; readonly deadLetterQueue: DeadLetterQueue | undefined }
export const SystemProperties = file.define<SystemProperties>('SystemProperties', { tag: {"id":1,"type":"string","options":{"has_presence":true}}, keys: {"id":2,"type":"string","rule":"repeated"}, messageId: {"id":3,"type":"string"}, bodyDigest: {"id":4,"type":"Digest","options":{"has_presence":true}}, bodyEncoding: {"id":5,"type":"int32"}, messageType: {"id":6,"type":"int32"}, bornTimestamp: {"id":7,"type":"Time","options":{"has_presence":true}}, bornHost: {"id":8,"type":"string"}, storeTimestamp: {"id":9,"type":"Time","options":{"has_presence":true}}, deliveryTimestamp: {"id":11,"type":"Time","options":{"has_presence":true}}, receiptHandle: {"id":12,"type":"string","options":{"has_presence":true}}, queueOffset: {"id":14,"type":"int64","options":{"has_presence":true}}, invisibleDuration: {"id":15,"type":"Time","options":{"has_presence":true}}, deliveryAttempt: {"id":16,"type":"int32","options":{"has_presence":true}}, messageGroup: {"id":17,"type":"string","options":{"has_presence":true}}, traceContext: {"id":18,"type":"string","options":{"has_presence":true}}, orphanedTransactionRecoveryDuration: {"id":19,"type":"Time","options":{"has_presence":true}}, deadLetterQueue: {"id":20,"type":"DeadLetterQueue","options":{"has_presence":true}} })
export interface Message { readonly topic: Resource; readonly userProperties: readonly Property[]; readonly systemProperties: SystemProperties; readonly body: Buffer }
export const Message = file.define<Message>('Message', { topic: {"id":1,"type":"Resource"}, userProperties: {"id":2,"type":"Property","rule":"repeated"}, systemProperties: {"id":3,"type":"SystemProperties"}, body: {"id":4,"type":"bytes"} })
export interface SendMessageRequest { readonly messages: readonly Message[] }
export const SendMessageRequest = file.define<SendMessageRequest>('SendMessageRequest', { messages: {"id":1,"type":"Message","rule":"repeated"} })
export interface SendResultEntry { readonly status: Status; readonly messageId: string; readonly transactionId: string; readonly offset: number; readonly recallHandle: string }
export const SendResultEntry = file.define<SendResultEntry>('SendResultEntry', { status: {"id":1,"type":"Status"}, messageId: {"id":2,"type":"string"}, transactionId: {"id":3,"type":"string"}, offset: {"id":4,"type":"int64"}, recallHandle: {"id":5,"type":"string"} })
export interface SendMessageResponse { readonly status: Status; readonly entries: readonly SendResultEntry[] }
export const SendMessageResponse = file.define<SendMessageResponse>('SendMessageResponse', { status: {"id":1,"type":"Status"}, entries: {"id":2,"type":"SendResultEntry","rule":"repeated"} })
export interface EndTransactionRequest { readonly topic: Resource; readonly transactionId: string; readonly resolution: number }
export const EndTransactionRequest = file.define<EndTransactionRequest>('EndTransactionRequest', { topic: {"id":1,"type":"Resource"}, transactionId: {"id":3,"type":"string"}, resolution: {"id":4,"type":"int32"} })
export interface RecallMessageRequest { readonly topic: Resource; readonly recallHandle: string }
export const RecallMessageRequest = file.define<RecallMessageRequest>('RecallMessageRequest', { topic: {"id":1,"type":"Resource"}, recallHandle: {"id":2,"type":"string"} })
export interface RecallMessageResponse { readonly status: Status; readonly messageId: string }
export const RecallMessageResponse = file.define<RecallMessageResponse>('RecallMessageResponse', { status: {"id":1,"type":"Status"}, messageId: {"id":2,"type":"string"} })
export interface FilterExpression { readonly type: number; readonly expression: string }
export const FilterExpression = file.define<FilterExpression>('FilterExpression', { type: {"id":1,"type":"int32"}, expression: {"id":2,"type":"string"} })
export interface ReceiveMessageRequest { readonly group: Resource; readonly messageQueue: MessageQueue; readonly filterExpression: FilterExpression; readonly batchSize: number; readonly invisibleDuration: Time | undefined; readonly autoRenew: boolean; readonly longPollingTimeout: Time | undefined; readonly attemptId: string }
export const ReceiveMessageRequest = file.define<ReceiveMessageRequest>('ReceiveMessageRequest', { group: {"id":1,"type":"Resource"}, messageQueue: {"id":2,"type":"MessageQueue"}, filterExpression: {"id":3,"type":"FilterExpression"}, batchSize: {"id":4,"type":"int32"}, invisibleDuration: {"id":5,"type":"Time","options":{"has_presence":true}}, autoRenew: {"id":6,"type":"bool"}, longPollingTimeout: {"id":7,"type":"Time","options":{"has_presence":true}}, attemptId: {"id":8,"type":"string"} })
export interface ReceiveMessageResponse { readonly status: Status | undefined; readonly message: Message | undefined; readonly deliveryTimestamp: Time | undefined }
export const ReceiveMessageResponse = file.define<ReceiveMessageResponse>('ReceiveMessageResponse', { status: {"id":1,"type":"Status","options":{"has_presence":true}}, message: {"id":2,"type":"Message","options":{"has_presence":true}}, deliveryTimestamp: {"id":3,"type":"Time","options":{"has_presence":true}} })
export interface AckMessageEntry { readonly messageId: string; readonly receiptHandle: string }
export const AckMessageEntry = file.define<AckMessageEntry>('AckMessageEntry', { messageId: {"id":1,"type":"string"}, receiptHandle: {"id":2,"type":"string"} })
export interface AckMessageRequest { readonly group: Resource; readonly topic: Resource; readonly entries: readonly AckMessageEntry[] }
export const AckMessageRequest = file.define<AckMessageRequest>('AckMessageRequest', { group: {"id":1,"type":"Resource"}, topic: {"id":2,"type":"Resource"}, entries: {"id":3,"type":"AckMessageEntry","rule":"repeated"} })
export interface AckMessageResultEntry { readonly messageId: string; readonly receiptHandle: string; readonly status: Status }
export const AckMessageResultEntry = file.define<AckMessageResultEntry>('AckMessageResultEntry', { messageId: {"id":1,"type":"string"}, receiptHandle: {"id":2,"type":"string"}, status: {"id":3,"type":"Status"} })
export interface AckMessageResponse { readonly status: Status; readonly entries: readonly AckMessageResultEntry[] }
export const AckMessageResponse = file.define<AckMessageResponse>('AckMessageResponse', { status: {"id":1,"type":"Status"}, entries: {"id":2,"type":"AckMessageResultEntry","rule":"repeated"} })
export interface ChangeInvisibleDurationRequest { readonly group: Resource; readonly topic: Resource; readonly receiptHandle: string; readonly invisibleDuration: Time; readonly suspend: boolean }
export const ChangeInvisibleDurationRequest = file.define<ChangeInvisibleDurationRequest>('ChangeInvisibleDurationRequest', { group: {"id":1,"type":"Resource"}, topic: {"id":2,"type":"Resource"}, receiptHandle: {"id":3,"type":"string"}, invisibleDuration: {"id":4,"type":"Time"}, suspend: {"id":7,"type":"bool"} })
export interface ChangeInvisibleDurationResponse { readonly status: Status; readonly receiptHandle: string }
export const ChangeInvisibleDurationResponse = file.define<ChangeInvisibleDurationResponse>('ChangeInvisibleDurationResponse', { status: {"id":1,"type":"Status"}, receiptHandle: {"id":2,"type":"string"} })
export interface ForwardMessageToDeadLetterQueueRequest { readonly group: Resource; readonly topic: Resource; readonly receiptHandle: string }
export const ForwardMessageToDeadLetterQueueRequest = file.define<ForwardMessageToDeadLetterQueueRequest>('ForwardMessageToDeadLetterQueueRequest', { group: {"id":1,"type":"Resource"}, topic: {"id":2,"type":"Resource"}, receiptHandle: {"id":3,"type":"string"} })
export interface ClientRequest { readonly group: Resource | undefined }
export const ClientRequest = file.define<ClientRequest>('ClientRequest', { group: {"id":1,"type":"Resource","options":{"has_presence":true}} })
export interface ExponentialBackoff { readonly initial: Time; readonly max: Time; readonly multiplier: number }
export const ExponentialBackoff = file.define<ExponentialBackoff>('ExponentialBackoff', { initial: {"id":1,"type":"Time"}, max: {"id":2,"type":"Time"}, multiplier: {"id":3,"type":"float"} })
export interface RetryPolicy { readonly maxAttempts: number; readonly exponentialBackoff: ExponentialBackoff | undefined }
export const RetryPolicy = file.define<RetryPolicy>('RetryPolicy', { maxAttempts: {"id":1,"type":"int32"}, exponentialBackoff: {"id":2,"type":"ExponentialBackoff","options":{"has_presence":true}} })
export interface Publishing { readonly topics: readonly Resource[]; readonly maxBodySize: number; readonly validateMessageType: boolean }
export const Publishing = file.define<Publishing>('Publishing', { topics: {"id":1,"type":"Resource","rule":"repeated"}, maxBodySize: {"id":2,"type":"int32"}, validateMessageType: {"id":3,"type":"bool"} })
export interface SubscriptionEntry { readonly topic: Resource; readonly expression: FilterExpression }
export const SubscriptionEntry = file.define<SubscriptionEntry>('SubscriptionEntry', { topic: {"id":1,"type":"Resource"}, expression: {"id":2,"type":"FilterExpression"} })
export interface Subscription { readonly group: Resource; readonly subscriptions: readonly SubscriptionEntry[]; readonly fifo: boolean | undefined; readonly receiveBatchSize: number | undefined; readonly longPollingTimeout: Time | undefined }
export const Subscription = file.define<Subscription>('Subscription', { group: {"id":1,"type":"Resource"}, subscriptions: {"id":2,"type":"SubscriptionEntry","rule":"repeated"}, fifo: {"id":3,"type":"bool","options":{"has_presence":true}}, receiveBatchSize: {"id":4,"type":"int32","options":{"has_presence":true}}, longPollingTimeout: {"id":5,"type":"Time","options":{"has_presence":true}} })
export interface Metric { readonly on: boolean }
export const Metric = file.define<Metric>('Metric', { on: {"id":1,"type":"bool"} })
export interface Settings { readonly clientType: number; readonly backoffPolicy: RetryPolicy | undefined; readonly publishing: Publishing | undefined; readonly subscription: Subscription | undefined; readonly metric: Metric }
export const Settings = file.define<Settings>('Settings', { clientType: {"id":1,"type":"int32"}, backoffPolicy: {"id":3,"type":"RetryPolicy","options":{"has_presence":true}}, publishing: {"id":5,"type":"Publishing","options":{"has_presence":true}}, subscription: {"id":6,"type":"Subscription","options":{"has_presence":true}}, metric: {"id":8,"type":"Metric"} })
export interface RecoverOrphanedTransactionCommand { readonly message: Message; readonly transactionId: string }
export const RecoverOrphanedTransactionCommand = file.define<RecoverOrphanedTransactionCommand>('RecoverOrphanedTransactionCommand', { message: {"id":1,"type":"Message"}, transactionId: {"id":2,"type":"string"} })
export interface TelemetryCommand { readonly status: Status | undefined; readonly settings: Settings | undefined; readonly recoverOrphanedTransactionCommand: RecoverOrphanedTransactionCommand | undefined }
export const TelemetryCommand = file.define<TelemetryCommand>('TelemetryCommand', { status: {"id":1,"type":"Status","options":{"has_presence":true}}, settings: {"id":2,"type":"Settings","options":{"has_presence":true}}, recoverOrphanedTransactionCommand: {"id":5,"type":"RecoverOrphanedTransactionCommand","options":{"has_presence":true}} })
