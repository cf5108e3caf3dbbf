// Web worker that verifies ledgers, so that the page stays responsive. It requests files from the
// page, which holds the session.

import type { LogFiles } from '../../../../protocol/accounting/verify/log-files.ts'
import type { Progress, VerifyReport } from '../../../../protocol/accounting/verify/verify.ts'
import { messageOf } from '../../../system/failure.ts'
import { checkLedgers, runSelfTest, type SelfTestResult } from './ledger-check.ts'

/** A file read request. `input` is an index into `inputs`. */
interface Read {
  readonly id: number
  readonly input: number
  readonly path: string
  readonly bytesMax: number
}

type Input = Pick<LogFiles, 'name' | 'isLive'>

export type FromPage =
  | { readonly kind: 'check'; readonly inputs: readonly Input[] }
  | { readonly kind: 'read'; readonly id: number; readonly bytes: Uint8Array | undefined }
  | { readonly kind: 'unread'; readonly id: number; readonly problem: string }

export type FromWorker =
  | { readonly kind: 'judged'; readonly judged: SelfTestResult }
  | ({ readonly kind: 'read' } & Read)
  | { readonly kind: 'progress'; readonly at: Progress }
  | { readonly kind: 'done'; readonly report: VerifyReport }
  | { readonly kind: 'failed'; readonly problem: string }

const page = self as unknown as {
  postMessage(message: FromWorker): void
  onmessage: (event: MessageEvent<FromPage>) => void
}

const reads = new Map<number, PromiseWithResolvers<Uint8Array | undefined>>()
let lastRead = 0

function filesOfPage(files: Input, input: number): LogFiles {
  return {
    ...files,
    read(path, bytesMax) {
      const response = Promise.withResolvers<Uint8Array | undefined>()
      const id = ++lastRead
      reads.set(id, response)
      page.postMessage({ kind: 'read', id, input, path, bytesMax })
      return response.promise
    },
  }
}

page.onmessage = ({ data }) => {
  if (data.kind === 'check') {
    checkLedgers(data.inputs.map(filesOfPage), {
      onProgress: (at) => page.postMessage({ kind: 'progress', at }),
    }).then(
      (report) => page.postMessage({ kind: 'done', report }),
      (error: unknown) => page.postMessage({ kind: 'failed', problem: messageOf(error) }),
    )
    return
  }
  const response = reads.get(data.id)
  reads.delete(data.id)
  if (data.kind === 'read') response?.resolve(data.bytes)
  else response?.reject(new Error(data.problem))
}

void runSelfTest().then((judged) => page.postMessage({ kind: 'judged', judged }))
