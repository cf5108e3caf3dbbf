// Defines further names of site attributes in expressions: those of GLUE 2, and the standard names
// of attributes that sites publish under another name.

import { attributeName } from '../../../base/standard-names.ts'

export interface AttributeKind {
  /** `texts` is a map of strings, as in software["gcc"]; `integers` is a map of numbers. */
  readonly kind: 'integer' | 'text' | 'texts' | 'integers' | 'list'
  readonly help: string
  /** For a GLUE 2 name or a renamed attribute, the name under which sites publish the value. */
  readonly synonymOf?: string
}

export function glueSynonym(kind: AttributeKind['kind'], synonymOf: string): AttributeKind {
  return { kind, help: `GLUE 2 alias of ${synonymOf}`, synonymOf }
}

export function renamed(
  published: string,
  kind: AttributeKind['kind'],
  help: string,
): Record<string, AttributeKind> {
  const name = attributeName(published)
  return {
    [name]: { kind, help, synonymOf: published },
    [published]: { kind, help: `former name of ${name}, as in JSON` },
  }
}

/** Maps the values of synonyms to those that sites publish. */
export const synonymValues: Readonly<Record<string, ReadonlyMap<unknown, string>>> = {
  capabilities: new Map([['licenses', 'licences']]),
  platform: new Map([['amd64', 'x86_64']]),
  product_name: new Map([
    ['condor', 'htcondor'],
    ['fork', 'embedded'],
    ['openpbs', 'pbs'],
    ['sungridengine', 'grid-engine'],
  ]),
}
