"""tests/unit/galera/mutation.md, which explains the mutants that survive."""

from tests.unit.galera.mutate import PAGE, RULES, explained, mutants


def test_the_page_explains_only_existing_mutants() -> None:
    """Each row of the table is a mutant of the current rules."""
    known = {what for module in RULES for what, _, _ in mutants(module)}
    assert explained(PAGE.read_text()) - known == set()
