// Names a job's URLs, data sets and image in its data list, for the command line and the console.
// A refusal is a message for the user.

import { ok, refuse, type Outcome } from '../base/outcome.ts'
import { isDataPath, type DataEntry, type Image } from '../rules/jobs/data/data-list.ts'
import type { ListedData } from '../rules/jobs/data/list-summary.ts'
import { pathErrorOf, pathErrorTexts } from '../rules/jobs/manifest.ts'
import { readDataset, withoutQuery, type DatasetReference } from './options/data-options.ts'

/** An image as the data list has it, and as the job document describes it. */
export interface NamedImage {
  readonly listed: Image
  readonly image: NonNullable<ListedData['image']>
}

/** Returns the path of an input in the job's directory. `input` identifies it in the message. */
export function placedName(name: string, input: string): Outcome<string, string> {
  const path = name.replace(/^(\.\/)+|\/$/g, '')
  const error = pathErrorOf(path)
  if (error === undefined && !isDataPath(path)) return ok(path)
  const problem = error === undefined ? 'is reserved' : pathErrorTexts[error]
  return refuse(
    `input ${input} cannot be named '${name}' in the job's directory: the name ${problem}`,
  )
}

/** [DATA-8] Splits off the query of an HTTP URL, with its `?`, because it may grant access. */
export function splitUrl(
  text: string,
): Outcome<{ readonly origin: string; readonly url: string; readonly search: string }, string> {
  const parsed = URL.parse(text)
  if (!parsed) return refuse(`invalid URL '${withoutQuery(text)}'`)
  const { origin, pathname, search } = parsed
  return ok({ origin, url: origin + pathname, search })
}

/** Returns the path of the file at `url`, which has no query: `name`, or else its last component. */
export function sourceName(url: string, name: string | undefined): Outcome<string, string> {
  const path = name ?? decoded(lastName(url))
  return path === '' ? refuse(`${url} has no file name; add ,name=NAME`) : placedName(path, url)
}

/** @param what such as `the query of a URL` */
export function secretNote(what: string, origin: string): string {
  return `${what} is passed unchanged to the site that runs the job, for requests to ${origin}`
}

/** Without `name`, `data:NAME/PATH` is placed under its last component. */
export function datasetEntry(
  text: string,
  name: string | undefined,
): Outcome<Extract<DataEntry, { kind: 'dataset' }>, string> {
  const dataset = datasetOf(text)
  if (!dataset.ok) return dataset
  const path = placedName(name ?? (lastName(dataset.value.subpath) || dataset.value.name), text)
  return path.ok ? ok({ kind: 'dataset', path: path.value, ...dataset.value }) : path
}

export function datasetImage(text: string): Outcome<NamedImage, string> {
  const dataset = datasetOf(text)
  if (!dataset.ok) return dataset
  const image = { name: text, archs: [], sizeBytes: 0 }
  return ok({ listed: { kind: 'dataset', ...dataset.value }, image })
}

export function isRegistryImage(text: string): boolean {
  return /^(docker|oras):\/\//.test(text)
}

function datasetOf(text: string): Outcome<DatasetReference, string> {
  const read = readDataset(text)
  return read.ok ? read : refuse(`expected ${read.refusal}, got '${text}'`)
}

function lastName(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1)
}

function decoded(name: string): string {
  try {
    return decodeURIComponent(name)
  } catch {
    return name
  }
}
