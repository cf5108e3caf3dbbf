// Runs ledger verification in a web worker (verify-worker.ts) on behalf of the Verify page.

import type { LogFiles } from '../../../../protocol/accounting/verify/log-files.ts'
import type { Progress, VerifyReport } from '../../../../protocol/accounting/verify/verify.ts'
import { messageOf } from '../../../system/failure.ts'
import type { SelfTestResult } from './ledger-check.ts'
import type { FromPage, FromWorker } from './verify-worker.ts'

export interface Checker {
  /** Result of the browser's signature self-test. */
  readonly selfTest: Promise<SelfTestResult>
  /** Verifies ledgers. Only one call may be in progress at a time. */
  check(inputs: readonly LogFiles[], onProgress: (at: Progress) => void): Promise<VerifyReport>
  /** Terminates the worker immediately. */
  stop(): void
}

/** The build emits verify-worker.ts under this name, next to all other scripts. */
const file = new URL('./verify-worker.js', import.meta.url).href

interface ScriptAddresses {
  createScriptURL(_?: ''): string
}

/**
 * The page's content security policy allows only this Trusted Types policy, which creates only the
 * worker's URL.
 */
const scripts = (
  globalThis as {
    readonly trustedTypes?: {
      createPolicy(name: string, rules: ScriptAddresses): ScriptAddresses
    }
  }
).trustedTypes?.createPolicy('gridnode', { createScriptURL: () => file })

export function openChecker(): Checker {
  const worker = new Worker(scripts?.createScriptURL('') ?? file, { type: 'module' })
  const selfTest = Promise.withResolvers<SelfTestResult>()
  let running: PromiseWithResolvers<VerifyReport> | undefined
  let inputs: readonly LogFiles[] = []
  let onProgress: (at: Progress) => void = () => {}
  const post = (message: FromPage): void => worker.postMessage(message)
  const fail = (problem: string): void => {
    running?.reject(new Error(problem))
    selfTest.reject(new Error(problem))
  }
  // Avoids an unhandled rejection when no caller awaits the self-test.
  selfTest.promise.catch(() => {})

  worker.onerror = (event) => {
    event.preventDefault()
    fail(
      event.message ||
        'the browser terminated the worker, possibly for lack of memory; use gridnode audit verify',
    )
  }
  worker.onmessage = ({ data }: MessageEvent<FromWorker>) => {
    switch (data.kind) {
      case 'judged':
        return selfTest.resolve(data.judged)
      case 'progress':
        return onProgress(data.at)
      case 'done':
        return running?.resolve(data.report)
      case 'failed':
        return running?.reject(new Error(data.problem))
      case 'read': {
        const { id, input, path, bytesMax } = data
        void inputs[input]!.read(path, bytesMax).then(
          (bytes) => post({ kind: 'read', id, bytes }),
          (error: unknown) => post({ kind: 'unread', id, problem: messageOf(error) }),
        )
      }
    }
  }
  return {
    selfTest: selfTest.promise,
    check(given, listener) {
      ;[inputs, onProgress, running] = [given, listener, Promise.withResolvers<VerifyReport>()]
      post({ kind: 'check', inputs: given.map(({ name, isLive }) => ({ name, isLive })) })
      return running.promise
    },
    stop() {
      worker.terminate()
      fail('verification was stopped')
    },
  }
}
