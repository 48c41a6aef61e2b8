// SPDX-License-Identifier: Apache-2.0
// Byte streams from clients: TCP, TLS, WebSocket over either of them, or the simulator's network.

export type Transport = 'tcp' | 'tls' | 'ws' | 'wss'

/** Who a verified client certificate says the peer is. Names of a kind that it does not have are an empty list. */
export interface ClientCertificate {
  /** Of the subject; undefined when there is none, or more than one. */
  readonly commonName: string | undefined
  /** Distinguished name of the subject, most specific part first: 'CN=meter-7,O=Example'. */
  readonly subject: string
  readonly dnsNames: readonly string[]
  readonly uris: readonly string[]
  readonly emails: readonly string[]
}

/** Why the owner closes a channel. A transport that can tell the peer does (WebSocket close codes); the others only close. */
export type CloseReason = 'done' | 'goingAway' | 'protocolError' | 'policy' | 'tooLarge' | 'failure' | 'tryLater'

/** What the owner of a channel is told. No call comes after `onClose`. */
export interface ChannelHandler {
  /** True when `onData` is done with its chunk when it returns: the transport may then read the next one into the same memory. */
  readonly borrowsChunks?: boolean
  /** Bytes that arrived. Unless it borrows them, the chunk belongs to the handler. */
  onData(chunk: Buffer): void
  /** So many bytes have come of something that is told when it is whole: the peer is there, and busy. Transports without such things do not call it. */
  onPart?(bytes: number): void
  /** Everything queued has been handed to the transport. */
  onDrain(): void
  /** The peer will send nothing more, and may still read. The handler ends the channel when it has answered. Not every transport can tell. */
  onEnd(): void
  onClose(error: Error | undefined): void
}

export interface Channel {
  readonly transport: Transport
  /** The client, also behind a trusted proxy, for logs, limits and access rules: '192.0.2.1:50000'. */
  readonly remote: string
  /** The address of this machine to which the peer has connected, without the port. Only channels of TCP and TLS tell it. */
  localHost?(): string | undefined
  /** Undefined when the peer showed none, or was not asked. One that could not be verified never gets as far as a channel. */
  readonly certificate: ClientCertificate | undefined
  /** Queues bytes, which must not change afterwards. */
  write(bytes: Buffer): void
  /** As `write`. True when the bytes have all been taken, so that their memory may be used again. Only channels of TCP and TLS have it. */
  lend?(bytes: Buffer): boolean
  /** As `write` for each piece, but in one call of the system where it takes them. Only channels of TCP and TLS have it. */
  writeAll?(pieces: readonly Buffer[]): void
  /** As `write` of both in one buffer, but `body` is not copied: many channels may wait with the same one. */
  writeJoined?(head: Buffer, body: Buffer): void
  /** Bytes queued and not yet taken by the transport. */
  queuedBytes(): number
  /** Stops, or goes on, reading: back-pressure towards the peer. A chunk that is being taken apart may still be told. */
  pause(): void
  resume(): void
  /** Sends what is queued, then closes. `graceMs` bounds the wait for a peer that does not read. */
  end(graceMs: number, reason?: CloseReason): void
  /** Closes now; what is queued is lost. */
  destroy(reason?: CloseReason): void
}

export interface Listener {
  readonly address: string
  /** Binds and accepts. Rejects with addressInUse, or with configInvalid when the address cannot be bound at all. */
  start(accept: (channel: Channel) => ChannelHandler): Promise<void>
  /** Stops accepting; open channels stay open. */
  stop(): Promise<void>
  /**
   * Shows other certificates to those who connect from now on; open channels stay open. Only for listeners that were made with `tls`.
   * Throws configInvalid, and keeps the ones it has, when they cannot be used.
   */
  setTls(tls: TlsMaterial): void
}

export interface Network {
  /** Other processes serve what is accepted here: nothing comes of a channel but its end, and it can only be held back or closed. */
  readonly servesElsewhere?: boolean
  /** There with `servesElsewhere`: for listeners whose connections this process serves itself. */
  readonly servedHere?: Network
  /** Another process accepts the connections, and hands them to this one: a listener that the other one does not have gets none. */
  readonly acceptsElsewhere?: boolean
  /** Channels that all listeners together can have open: the process has room for no more. */
  readonly channelsMax: number
  /** Throws configInvalid when the certificates cannot be used. */
  listener(options: ListenOptions): Listener
}

export type ListenOptions = ListenAddress & (TcpOptions | TlsOptions | WsOptions | WssOptions)

interface ListenAddress {
  readonly host: string
  /** 0 lets the system choose. */
  readonly port: number
  /** Connections that the owner keeps open; many more than that are not even taken through a handshake. Absent for no limit. */
  readonly connectionsMax?: number
  /** Absent unless client addresses are taken from proxies. */
  readonly proxy?: ProxyOptions
}

export interface ProxyOptions {
  /** Addresses and CIDR ranges of the proxies that are believed. */
  readonly trusted: readonly string[]
  /** The configuration key that requires a PROXY protocol header of every connection, for log lines. Undefined when none is expected. */
  readonly protocolKey: string | undefined
  /** Whether X-Forwarded-For of WebSocket requests is read. */
  readonly forwardedFor: boolean
}

interface TcpOptions {
  readonly transport: 'tcp'
}

interface TlsOptions {
  readonly transport: 'tls'
  /** Accepted ALPN identifiers, in order of preference. If empty, ALPN is not negotiated. */
  readonly alpn: readonly string[]
  readonly tls: TlsMaterial
  readonly verifyClient: VerifyClient
}

interface WsOptions {
  readonly transport: 'ws'
  readonly webSocket: WebSocketOptions
}

interface WssOptions {
  readonly transport: 'wss'
  readonly tls: TlsMaterial
  readonly verifyClient: VerifyClient
  readonly webSocket: WebSocketOptions
}

/** A file in PEM, as it was read. */
export interface PemFile {
  /** Where it comes from, for messages. */
  readonly path: string
  readonly bytes: Buffer
}

export interface KeyPair {
  /** The certificate, followed by those between it and the root. */
  readonly cert: PemFile
  readonly key: PemFile
}

/** Whether clients are asked for a certificate; 'optional' refuses one that cannot be verified, but not its absence. */
export type VerifyClient = 'none' | 'optional' | 'required'

export interface TlsMaterial {
  /** Shown to clients that name no host, or one that none of the certificates is for. */
  readonly pair: KeyPair
  /** Further ones: the first that is for the host which the client names is shown (SNI). */
  readonly others: readonly KeyPair[]
  /** Issuers of client certificates. There is one wherever clients are asked for a certificate. */
  readonly ca: PemFile | undefined
}

export interface WebSocketOptions {
  /** Served beside '/' and '/mqtt', which clients ask for without being told. */
  readonly path: string
  /** Origins from which pages may connect besides those of the same host; '*' for any. Clients that are no browsers send none, and are let in. */
  readonly origins: readonly string[]
  /** Whether pages of any origin may connect when `origins` names none. Asked for each of them. */
  readonly opensToPages: () => boolean
  /** Largest message, in bytes. Clients join packets that wait into one. */
  readonly messageBytesMax: number
}
