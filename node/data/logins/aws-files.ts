// Reads a profile from the configuration and credentials files of the AWS command line.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { DataError } from '../interface.ts'
import type { Environment } from '../proxy.ts'
import { readLoginFile } from './login-sources.ts'

/** Keys are in lower case. A nested key has the form `s3.endpoint_url`. */
type Section = ReadonlyMap<string, string>

export interface AwsProfile {
  readonly config: Section
  readonly credentials: Section
  /** The section that the key `services` names. */
  readonly services: Section
}

const none: Section = new Map()
export const emptyProfile: AwsProfile = { config: none, credentials: none, services: none }

/**
 * Only the profile `default` may be missing.
 *
 * @throws DataError
 */
export function readAwsProfile(env: Environment, name: string): AwsProfile {
  const read = (variable: string, file: string) => {
    const path = expandHome(env, env[variable] || `~/.aws/${file}`)
    // A service may have a HOME that it cannot enter, which counts as having no files.
    return { path, sections: parseAwsFile(existsSync(path) ? readLoginFile(path) : '', path) }
  }
  const { path, sections } = read('AWS_CONFIG_FILE', 'config')
  const keys = read('AWS_SHARED_CREDENTIALS_FILE', 'credentials')
  const isDefault = name === 'default'
  const config = sections.get(`profile ${name}`) ?? (isDefault ? sections.get(name) : undefined)
  const credentials = keys.sections.get(name)
  if (!config && !credentials && !isDefault) {
    const expected = `[profile ${name}] in ${path} or [${name}] in ${keys.path}`
    throw new DataError('denied', `AWS profile not found: expected ${expected}`)
  }
  const servicesName = config?.get('services')
  const services = servicesName ? sections.get(`services ${servicesName}`) : none
  if (!services) throw new DataError('denied', `${path} has no section [services ${servicesName}]`)
  return { config: config ?? none, credentials: credentials ?? none, services }
}

export function expandHome({ HOME: home }: Environment, path: string): string {
  return home && path.startsWith('~/') ? join(home, path.slice(2)) : path
}

/** @throws DataError with the number of an invalid line, but not its text, which may be a key */
export function parseAwsFile(text: string, path: string): ReadonlyMap<string, Section> {
  const sections = new Map<string, Map<string, string>>()
  let section: Map<string, string> | undefined
  let parent: { readonly key: string; readonly indent: number } | undefined
  for (const [index, raw] of text.split(/\r\n?|\n/).entries()) {
    const line = raw.trim()
    if (/^([#;]|$)/.test(line)) continue
    const [, header] = /^\[([^\]]+)\]/.exec(line) ?? []
    if (header !== undefined) {
      const name = header.replace(/["']/g, '').trim().replace(/\s+/g, ' ')
      section = sections.getOrInsert(name, new Map())
      parent = undefined
      continue
    }
    const at = line.search(/[=:]/)
    if (!section || at < 1 || line.includes('\0')) {
      const expected = section ? 'KEY = VALUE' : 'a section such as [default]'
      throw new DataError('denied', `${path}, line ${index + 1}: expected ${expected}`)
    }
    const key = line.slice(0, at).trim().toLowerCase()
    const value = valueOf(key, line.slice(at + 1))
    const indent = raw.search(/\S/)
    if (parent && indent > parent.indent) section.set(`${parent.key}.${key}`, value)
    else {
      section.set(key, value)
      parent = value === '' ? { key, indent } : undefined
    }
  }
  return sections
}

/** Removes a trailing comment and enclosing quotes, except from a command, which has its own syntax. */
function valueOf(key: string, text: string): string {
  if (key === 'credential_process') return text.trim()
  const [value = ''] = text.trim().split(/\s[#;]/, 1)
  return value.trim().replace(/^(["'])(.*)\1$/, '$2')
}
