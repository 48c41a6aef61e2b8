// SPDX-License-Identifier: Apache-2.0
// Session state as stored by the meta service (D9).

/** One incarnation of a broker. The boot epoch increases on every restart. */
export interface BrokerIdentity {
  readonly node: number
  readonly bootEpoch: number
}

/**
 * Persistent shared subscriptions are stored under this tenant as sessions without a client. Their in-flight entries are messages
 * dispatched to members.
 */
export const SHARE_TENANT = '$share'
/** The tenant of all client sessions. Every session key carries a tenant, but clients have only this one so far. */
export const TENANT = 'default'

/** Key of a session: unique within the cluster. */
export interface SessionKey {
  readonly tenant: string
  readonly clientId: string
}

/** The identity against which a will message is authorized when it is published. */
export interface WillAuthor {
  /** Undefined for a client that was not authenticated. */
  readonly userName: string | undefined
  /** How the user was authenticated. 'outside' is an [authentication] source, which is not queried again. */
  readonly source: 'users' | 'certificate' | 'outside'
  /** IP address; empty when it is not known. */
  readonly address: string
}

/** A user to whom a session belongs. */
export type SessionUser = { readonly userName: string } & Pick<WillAuthor, 'source'>

export interface Will {
  readonly topic: string
  readonly qos: number
  readonly retain: boolean
  readonly payload: Buffer
  /** Encoded headers, as in a record. */
  readonly headers: Buffer
  readonly delaySeconds: number
  /** Lifetime of the message once published; undefined for none. */
  readonly messageExpirySeconds: number | undefined
  /** Absent until the client is authenticated. */
  readonly author?: WillAuthor | undefined
  /** How often a node has claimed its publication on a memory topic. A reconnect no longer cancels a claimed will message. */
  readonly claims?: number
}

/** A restore skips this many epochs: more sessions than a data group can have opened between the copies of two groups. */
export const EPOCHS_SKIPPED = 2 ** 32

export const PACKET_ID_MAX = 0xffff
export const sizeOfWill = ({ topic, headers, payload }: Will): number => topic.length + headers.length + payload.length

/** Above all packet ids, so that a will message never collides with a publish of its session. */
export const WILL_SEQUENCE = 0x10000
/** Keeps will sequences below 2^31, where delayed messages start. Epochs this far apart never have pending wills at once. */
const WILL_EPOCHS = 0x7fff0000
/** A restore retires an unreleased packet id by adding this, so that the id deduplicates no new message (D-2505). */
export const RETIRED_SEQUENCE = 0xffff_0000
/** Publisher ids from here on belong to connectors. */
export const SESSION_UIDS_END = 2 ** 52

/** The deduplication sequence of a connection's will message. */
export const willSequenceOf = (epoch: number): number => WILL_SEQUENCE + (epoch % WILL_EPOCHS)

/** 0: the session ends with the connection. EXPIRY_NEVER: it stays until it is ended. */
export type ExpirySeconds = number
export const EXPIRY_NEVER: ExpirySeconds = 0xffffffff

/** The will message of an earlier connection. It stays with the session until published, so it survives crashes. */
export interface PendingWill {
  /** Uid of the session that set the will. */
  readonly uid: number
  readonly epoch: number
  readonly will: Will
}

export interface Session extends SessionKey {
  /** Never reused; a clean start gets a new uid. */
  readonly uid: number
  /** Raised by every takeover. Writes with a lower epoch fail. */
  readonly epoch: number
  /** The broker that holds the connection; undefined while offline. */
  readonly owner: BrokerIdentity | undefined
  readonly expirySeconds: ExpirySeconds
  /** On the timer clock; 0 while connected. */
  readonly disconnectedAtMs: number
  /** Published unless the client disconnects normally. */
  readonly will: Will | undefined
  readonly pendingWill?: PendingWill | undefined
  /** Will messages queued after `pendingWill`, oldest first. */
  readonly laterWills?: readonly PendingWill[] | undefined
  /** The owning user. If absent, the next user to resume the session becomes the owner. */
  readonly user?: SessionUser
  /** Set for a memory session: its last broker, which alone has its subscriptions and cursors. */
  readonly holder?: BrokerIdentity
}

export interface Subscription {
  readonly filter: string
  readonly qos: number
  readonly noLocal: boolean
  readonly retainAsPublished: boolean
  /** MQTT 5 subscription identifier; 0 for none. */
  readonly identifier: number
  /** Start position in each log. Earlier records are not delivered. `isPending` is that of `LogPosition`, and is not stored. */
  readonly since: readonly { readonly log: number; readonly position: number; readonly isPending?: boolean }[]
  /** Replays stored history from `since` before going live, with its own position in each log (D8). */
  readonly replay?: boolean
  /** Retained delivery is unfinished and resumes after this topic; '' means from the start. */
  readonly retainedAfter?: string
  /** The session holds the filter exclusively; absent otherwise. */
  readonly exclusive?: boolean
  /** Set while the ACL denies the subscription. Its backlog starts at `since`, whatever the cursors say. */
  readonly isSuspended?: true
}

/** A session's progress in one log. */
export interface Cursor {
  readonly log: number
  /** All earlier QoS 1 and 2 messages were sent or do not match. */
  readonly next: number
  /** The log's end when the cursor was saved, at least `next`. Earlier QoS 0 messages were delivered live or dropped. */
  readonly seen: number
  /** Unacknowledged messages, in send order. */
  readonly inFlight: readonly InFlight[]
  /** Positions of replaying subscriptions, if any. */
  readonly replays?: readonly ReplayPosition[]
}

/** All messages before `next` were sent for this subscription or do not match. */
export interface ReplayPosition {
  readonly filter: string
  readonly next: number
}

export interface InFlight {
  readonly position: number
  readonly packetId: number
  /** Send order across all logs, which retransmission must preserve [MQTT-4.6.0-1]. */
  readonly order: number
  readonly qos: 1 | 2
  /** Sent as a retained message; retransmissions keep the flag. */
  readonly retained?: boolean
  /** QoS 2: PUBREC was received and PUBCOMP is outstanding. */
  readonly released: boolean
  /** Uid of the shared subscription that dispatched the message, if any. */
  readonly share?: number
}
