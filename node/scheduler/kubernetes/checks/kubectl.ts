// Runs kubectl for the checks of a Kubernetes site, with the same settings as the driver.

import { batchShell } from '../../batch/shell.ts'
import type { RunResult } from '../../processes/exec.ts'
import { kubernetesDialect, type KubernetesConfig } from '../driver.ts'

type KubectlSettings = Pick<
  KubernetesConfig,
  'binDirectory' | 'environment' | 'context' | 'namespace'
>

/** @throws SchedulerFailure `missing`, `timeout`, `aborted` */
export type Kubectl = (...args: readonly string[]) => Promise<RunResult>

export function kubectlOf(
  settings: KubectlSettings,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
): Kubectl {
  const { context, namespace } = settings
  const unused = { stateDirectory: '/', volume: '', volumePath: '/' }
  const shell = batchShell(
    { ...settings, commandTimeoutMs: timeoutMs },
    kubernetesDialect({ ...unused, ...settings }).environment,
  )
  const options = [
    ...(context === undefined ? [] : [`--context=${context}`]),
    ...(namespace === undefined ? [] : [`--namespace=${namespace}`]),
  ]
  return (...args) => shell.run({ argv: ['kubectl', ...options, ...args] }, signal)
}

/** Returns the last line of the error output, which follows any log lines. */
export function errorOf({ code, stderr }: RunResult): string {
  return stderr.trim().split('\n').at(-1)?.slice(0, 300) || `exit code ${code}`
}
