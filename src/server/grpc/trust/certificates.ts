// SPDX-License-Identifier: Apache-2.0
// A node's reloadable TLS certificates. New connections in both directions use the latest ones; existing connections stay open.
import type { experimental } from '@grpc/grpc-js'
import type { PemFile } from '#base/port/network'

/** Mutual TLS files. Each node's certificate is issued for the host name `node-<node_id>`. */
export interface ClusterTls {
  readonly cert: PemFile
  readonly key: PemFile
  /** Issuers of the peers' certificates. */
  readonly ca: PemFile
}

export class Certificates implements experimental.CertificateProvider {
  #tls: ClusterTls
  readonly #authorityListeners = new Set<experimental.CaCertificateUpdateListener>()
  readonly #identityListeners = new Set<experimental.IdentityCertificateUpdateListener>()

  constructor(tls: ClusterTls) {
    this.#tls = tls
  }

  get current(): ClusterTls {
    return this.#tls
  }

  /** The caller must have validated the files. */
  replace(tls: ClusterTls): void {
    this.#tls = tls
    for (const listener of this.#authorityListeners) this.#notifyAuthority(listener)
    for (const listener of this.#identityListeners) this.#notifyIdentity(listener)
  }

  addCaCertificateListener(listener: experimental.CaCertificateUpdateListener): void {
    this.#authorityListeners.add(listener)
    // Deferred: grpc-js subscribes to its credentials only after this returns, and accepts no connection before the first update.
    queueMicrotask(() => this.#notifyAuthority(listener))
  }

  removeCaCertificateListener(listener: experimental.CaCertificateUpdateListener): void {
    this.#authorityListeners.delete(listener)
  }

  addIdentityCertificateListener(listener: experimental.IdentityCertificateUpdateListener): void {
    this.#identityListeners.add(listener)
    queueMicrotask(() => this.#notifyIdentity(listener))
  }

  removeIdentityCertificateListener(listener: experimental.IdentityCertificateUpdateListener): void {
    this.#identityListeners.delete(listener)
  }

  #notifyAuthority(listener: experimental.CaCertificateUpdateListener): void {
    listener({ caCertificate: this.#tls.ca.bytes })
  }

  #notifyIdentity(listener: experimental.IdentityCertificateUpdateListener): void {
    listener({ certificate: this.#tls.cert.bytes, privateKey: this.#tls.key.bytes })
  }
}
