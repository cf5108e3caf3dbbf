// The job options that select a job's inputs, outputs and environment.

import { exceedsBytes } from '../../../base/encoding.ts'
import { ok } from '../../../base/outcome.ts'
import { checkpointPatternBytesMax } from '../../../rules/jobs/checkpoint.ts'
import { isUrl, readOutTo, readSource, withoutQuery, type UrlOption } from '../data-options.ts'
import {
  badValue,
  dataOption,
  readEnvironment,
  readFlag,
  type EnvironmentOption,
  type InputOption,
  type Read,
} from '../job-options.ts'
import { readShare } from '../share-option.ts'
import { needsClient, option } from './entry.ts'

export const fileOptions = {
  in: option('inputs', {
    kind: 'list',
    read: readInput,
    format: (inputs) => inputs.map(inputText).join(', '),
    native: ['travel'],
    api: { instead: 'send the inputs in "files"' },
    stored: null,
    alter: null,
  }),
  share: option('share', {
    kind: 'list',
    read: (text) =>
      readShare(text).length > 0
        ? ok({ share: readShare(text) })
        : badValue('PATH or PATH,readonly', text),
    format: null,
    native: ['travel'],
    api: 'one',
    stored: null,
    alter: null,
  }),
  'no-share': option('noShare', {
    kind: 'flag',
    read: (text) => readFlag(text, (noShare) => ({ noShare })),
    format: null,
    native: ['travel'],
    api: 'one',
    stored: null,
    alter: null,
  }),
  out: option('outputs', {
    kind: 'list',
    read: (text) =>
      text === ''
        ? badValue('a path or pattern such as results/*.csv', text)
        : ok({ outputs: [text] }),
    format: (patterns) => patterns.join(', '),
    native: ['travel'],
    api: 'many',
    stored: { field: 'outputs', text: ({ outputs }) => outputs },
    alter: null,
  }),
  checkpoint: option('checkpoint', {
    kind: 'list',
    read: readCheckpoint,
    format: (patterns) => patterns.join(', '),
    native: ['travel'],
    api: 'many',
    stored: { field: 'checkpoint', text: ({ checkpoint = [] }) => checkpoint },
    alter: null,
  }),
  'out-to': option('outTo', {
    read: (text) => dataOption(text, readOutTo, (outTo) => ({ outTo })),
    format: urlText,
    row: 'out to',
    native: [],
    api: { instead: needsClient },
    stored: null,
    alter: null,
  }),
  env: option('environment', {
    kind: 'list',
    read: readEnvironment,
    format: (variables) => variables.map(variableText).join(', ') || undefined,
    row: 'variables',
    native: ['host', 'translated'],
    api: 'many',
    stored: { field: 'environment', text: ({ environment }) => environment.map(variableText) },
    alter: null,
  }),
}

/** Parses a URL with its options, `PATH`, or `PATH=NAME`, splitting at the last `=`. */
function readInput(text: string): Read {
  if (isUrl(text)) {
    return dataOption(text, readSource, (source) => ({
      inputs: [{ path: withoutQuery(source.url), source }],
    }))
  }
  const at = text.lastIndexOf('=')
  const path = at < 0 ? text : text.slice(0, at)
  const name = at < 0 ? undefined : text.slice(at + 1)
  if (path === '' || name === '') return badValue('a path, or PATH=NAME to rename it', text)
  return ok({ inputs: [name === undefined ? { path } : { path, name }] })
}

function readCheckpoint(text: string): Read {
  if (text !== '' && !exceedsBytes(text, checkpointPatternBytesMax))
    return ok({ checkpoint: [text] })
  return badValue(
    `a path or pattern such as state/*.ckpt, up to ${checkpointPatternBytesMax} bytes`,
    text,
  )
}

function inputText({ path, name, source }: InputOption): string {
  if (source) return urlText(source)
  return name === undefined ? path : `${path}=${name}`
}

function urlText({ url, name, sha256, bytes, token, profile, payer }: UrlOption): string {
  const options = {
    name,
    sha256,
    bytes: bytes && `${bytes.first}-${bytes.last}`,
    token,
    profile,
    payer,
  }
  const set = Object.entries(options).filter(([, value]) => value !== undefined)
  return [withoutQuery(url), ...set.map((pair) => pair.join('='))].join(',')
}

function variableText({ name, value }: EnvironmentOption): string {
  return value === undefined ? name : `${name}=${value}`
}
