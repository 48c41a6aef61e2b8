// SPDX-License-Identifier: Apache-2.0
// The kafkajs 2.2.4 internals that `kafka-client.ts` patches.
declare module 'kafkajs/src/network/requestQueue/index.js' {
  class RequestQueue {
    readonly pending: readonly unknown[]
    scheduleCheckPendingRequests(this: RequestQueue): void
  }
  export = RequestQueue
}
