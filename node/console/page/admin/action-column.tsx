// The last column of a table whose rows each have one action, such as Revoke.

import type { Column } from '../shared/components.tsx'
import { Button } from '../shared/controls.tsx'

/** @param nameOf identifies the row to screen readers */
export function actionColumn<Row>(
  verb: string,
  nameOf: (row: Row) => string,
  onSelect: (row: Row) => void,
  kind: 'danger' | 'secondary' = 'danger',
): Column<Row> {
  return {
    title: 'Actions',
    plain: true,
    cell: (row) => (
      <Button small kind={kind} aria-label={`${verb} ${nameOf(row)}`} onClick={() => onSelect(row)}>
        {verb}
      </Button>
    ),
  }
}
