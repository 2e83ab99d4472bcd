#!/usr/bin/env -S python3 -B
"""Tests that renewing figures changes nothing else on a page."""

import unittest

from pages import KEEP, NotFound, Sentence, Table

HEAD = "Before.\n\n| fault | ours | peer |\n|---|---:|---:|\n"
PAGE = HEAD + "| crash | **2** | 1 |\n| pause | 3 | 4 |\n"
TABLE = Table("| fault |")


class PagesTest(unittest.TestCase):
    def test_table_keeps_the_text_around_it(self):
        rows = [[KEEP, "5", "6"], [KEEP, "7", KEEP]]
        renewed = HEAD + "| crash | 5 | 6 |\n| pause | 7 | 4 |\n"
        for after in ("", "After.\n\nMore.\n", "\n| other | table |\n"):
            self.assertEqual(TABLE.fill(PAGE + after, rows), renewed + after)

    def test_table_with_another_number_of_rows_is_refused(self):
        for count in (0, 1, 3):
            with self.assertRaisesRegex(NotFound, f"{count} rows .* but has 2"):
                TABLE.fill(PAGE, [[KEEP, "5", "6"]] * count)

    def test_figure_stays_bold_while_the_peer_is_skipped(self):
        renewed = TABLE.fill(PAGE, [[KEEP, "5", KEEP], [KEEP, "3", KEEP]])
        self.assertEqual(renewed, PAGE.replace("**2**", "**5**"))

    def test_sentence_may_wrap_and_grow(self):
        renewed = Sentence("from {} to {} s").fill("It rises from 9\nto 9.5 s.", [["1,000", "12"]])
        self.assertEqual(renewed, "It rises from 1,000\nto 12 s.")

    def test_place_must_be_unique(self):
        for place in (TABLE, Sentence("crash | **{}**")):
            for page in ("", PAGE + "\n" + PAGE):
                with self.assertRaises(NotFound):
                    place.find(page)


if __name__ == "__main__":
    unittest.main()
