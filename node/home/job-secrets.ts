// Selects the secrets that the home stores for a new job, and checks that they suffice [DATA-8].

import { parseHash, type JobId } from '../../protocol/base/ids.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { inherits, isSameOwner } from '../../protocol/machine/home/inherited-inputs.ts'
import { dataListPath } from '../../protocol/rules/jobs/data/data-list.ts'
import type { Secret } from '../../protocol/rules/jobs/data/secrets.ts'
import { withoutVariant } from '../../protocol/rules/jobs/data/source-variant.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { get, viewOf } from '../loop/tables.ts'
import { inheritedSecretsMax, type JobSecrets, type SecretFiles } from './secret-files.ts'
import type { SourceIndexes } from './source-index.ts'

/**
 * [PLACE-4] Copies the upload secrets of a job's open parents, so that each file can be deleted
 * with its own job.
 */
export function inheritedSecrets(
  { tables, files }: { readonly tables: Tables; readonly files: SecretFiles },
  document: JobDocument,
): JobSecrets['inherited'] {
  if (!inherits(document)) return []
  const parents = (document.after ?? []).flatMap(({ kind, job }) =>
    kind === 'singleton'
      ? [...files.jobs()].filter((id) => get(tables, 'jobs', id)?.name === document.name)
      : [job as JobId],
  )
  const byUrl = new Map<string, Secret>()
  for (const id of parents) {
    const parent = get(tables, 'jobs', id)
    const secrets = parent && isSameOwner(viewOf(tables), parent, document) && files.read(id)
    if (!secrets) continue
    for (const { url, secret } of secrets.inherited) byUrl.set(url, secret)
    const target = get(tables, 'jobNotes', id)?.document.data?.out_to
    const secret = secrets.own.find(({ name }) => name === target?.secret)
    if (target && secret) byUrl.set(target.url, secret)
  }
  return [...byUrl].slice(-inheritedSecretsMax).map(([url, secret]) => ({ url, secret }))
}

/**
 * Returns the secret for a file that an ancestor uploaded. If that job finished before this one was
 * submitted, the job's own secret for the same server applies.
 */
export function secretForInherited(
  { own, inherited }: JobSecrets,
  document: JobDocument,
  url: string,
): Secret | undefined {
  const sameOrigin = own.filter(({ origin }) => origin === URL.parse(url)?.origin)
  return (
    inherited.findLast((one) => url.startsWith(one.url))?.secret ??
    sameOrigin.find(({ name }) => name === document.data?.out_to?.secret) ??
    sameOrigin.find(({ kind }) => kind === 's3')
  )
}

export function secretsByName(secrets: JobSecrets | undefined): ReadonlyMap<string, Secret> {
  return new Map(secrets?.own.map((one) => [one.name, one] as const).toReversed())
}

/** Returns why the home could not issue the tickets of this job, or undefined. */
export async function checkSecrets(
  { tables, indexes }: { readonly tables: Tables; readonly indexes: SourceIndexes },
  document: JobDocument,
  secrets: JobSecrets,
): Promise<string | undefined> {
  const needed: { readonly name: string; readonly urls: Iterable<string> }[] = []
  if (document.data) {
    const { list, out_to: target } = document.data
    const tree = parseHash(document.inputs)
    const index = tree && (await indexes(tree, dataListPath))
    if (!index || index.hash !== list) return "the inputs do not contain the job's data list"
    for (const [name, urls] of index.tasks) needed.push({ name, urls: urls.keys() })
    if (target?.secret !== undefined) needed.push({ name: target.secret, urls: [target.url] })
  }
  const named = secretsByName(secrets)
  for (const { name, urls } of needed) {
    const secret = named.get(name)
    for (const url of urls) {
      if (secret && secret.origin === URL.parse(url)?.origin) continue
      return (
        `${withoutVariant(url)} needs credentials that were not sent with the job; ` +
        'submit it with gridnode submit, which reads them from your environment'
      )
    }
  }
  for (const { job } of inherits(document) ? (document.after ?? []) : []) {
    const [parent, notes] = [get(tables, 'jobs', job), get(tables, 'jobNotes', job)]
    const target = notes?.document.data?.out_to
    if (!parent || !target?.secret || !isSameOwner(viewOf(tables), parent, document)) continue
    if (secretForInherited(secrets, document, target.url)) continue
    return (
      `job ${job} uploaded its outputs to ${target.url}, and its credentials were deleted when ` +
      'it finished; set AWS_PROFILE or the AWS_* variables for that server, or name the files with --in'
    )
  }
  return undefined
}
