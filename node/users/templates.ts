// Job templates for the web console: those that the site provides, and those that a user has saved.
// They are kept at the site, because browser storage is lost when the console is reached through a
// different port.

import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { Template, TemplateNames } from '../../protocol/api/drafts.ts'
import { limits } from '../../protocol/base/limits.ts'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import {
  ownTemplatesDirectory,
  templateDescription,
  templateFile,
  templateNames,
  templatesDirectory,
} from '../../protocol/scripts/site-templates.ts'
import { replaceFile } from '../system/files.ts'

const ownMax = 100
const ownBytesMax = 2 * 1024 * 1024

interface NamedTemplate extends Template {
  readonly name: string
}

/** A change to a user's own templates. */
interface TemplateChange {
  /** The current name. Without a new `name`, the template is deleted. */
  readonly was?: string | undefined
  readonly name?: string | undefined
  readonly template?: Template | undefined
}

export async function namesOfTemplates(directory: string, user: string): Promise<TemplateNames> {
  const files = await readdir(join(directory, templatesDirectory)).catch(() => [])
  const [own, site] = [ownTemplates(directory, user), templateNames(files)]
  const describe = (template?: Template): string => templateDescription(template?.script ?? '')
  const ofSite: string[] = []
  for (const name of site) ofSite.push(await siteTemplate(directory, name).then(describe, () => ''))
  return {
    own: own.map(({ name }) => name),
    site,
    descriptions: { own: own.map(describe), site: ofSite },
  }
}

export async function siteTemplate(directory: string, name: string): Promise<Template | undefined> {
  const fileName = templateFile(name)
  if (fileName === undefined) return undefined
  const path = join(directory, templatesDirectory, fileName)
  const { size } = await stat(path).catch(() => ({ size: Infinity }))
  if (size > limits.scriptBytes) return undefined
  return { script: await readFile(path, 'utf8'), fileName, args: '', options: [] }
}

/** User names are safe as file names. */
const ownPath = (directory: string, user: string): string =>
  join(directory, ownTemplatesDirectory, `${user}.json`)

export function ownTemplates(directory: string, user: string): readonly NamedTemplate[] {
  const path = ownPath(directory, user)
  return existsSync(path)
    ? (JSON.parse(readFileSync(path, 'utf8')) as readonly NamedTemplate[])
    : []
}

/** Saves, renames or deletes a template. An existing template with the new name is replaced. */
export function changeTemplates(
  directory: string,
  user: string,
  change: TemplateChange,
): Outcome<void, string> {
  const left = applyTemplateChange(ownTemplates(directory, user), change)
  const text = JSON.stringify(left)
  if (left.length > ownMax || Buffer.byteLength(text) > ownBytesMax) {
    return refuse('the storage limit for templates is reached; delete some first')
  }
  mkdirSync(join(directory, ownTemplatesDirectory), { recursive: true, mode: 0o700 })
  replaceFile(ownPath(directory, user), text, 0o600)
  return ok(undefined)
}

function applyTemplateChange(
  all: readonly NamedTemplate[],
  { was, name, template }: TemplateChange,
): readonly NamedTemplate[] {
  const content = template ?? all.find((one) => one.name === was)
  const others = all.filter((one) => one.name !== was && one.name !== name)
  if (name === undefined) return others
  // Another page may have deleted the template. One that has the new name is then kept.
  return !content
    ? all
    : [...others, { ...content, name }].toSorted((a, b) => (a.name < b.name ? -1 : 1))
}
