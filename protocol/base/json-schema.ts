// Describes shapes in JSON Schema, for the OpenAPI document. It is separate from shape.ts so that
// commands do not load the converter.

import { toJsonSchema } from '@valibot/to-json-schema'
import * as v from 'valibot'
import { custom, type JsonSchema, type Shape } from './shape.ts'

/** @throws Error for a shape that JSON Schema cannot express */
export function schemaOf(shape: Shape<unknown>): JsonSchema {
  const { $schema: _, ...schema } = toJsonSchema(shape.schema(), {
    // The last schema of a pipeline and its metadata state all limits.
    typeMode: 'output',
    ignoreActions: ['check', 'transform', 'raw_transform'],
  })
  return schema
}

/** Replaces the JSON Schema of a shape. */
export function documented<T>(shape: Shape<T>, json: () => JsonSchema): Shape<T> {
  return custom<T>(() => v.pipe(shape.schema(), v.any(), v.metadata(json())))
}
