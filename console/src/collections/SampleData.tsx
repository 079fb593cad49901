import { Button, Stack } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { useLocation } from "wouter";

import { collectionPath, get, searchPath, send } from "../api/client";
import { ErrorAlert } from "../components/states";

const NAME = "dishes";
const FIRST_QUESTION = "a spicy soup with noodles";

// The name, a description, the minutes to cook it, whether it is vegetarian, and its taste: how
// sweet, sour, spicy and savory it is.
// prettier-ignore
const DISHES: [string, string, number, boolean, number[]][] = [
  ["Laksa", "Spicy coconut soup with rice noodles and prawns", 45, false, [3, 2, 8, 8]],
  ["Tom yum", "Hot and sour soup with lemongrass, lime and prawns", 30, false, [1, 8, 8, 6]],
  ["Pho", "Clear beef soup with rice noodles and fresh herbs", 240, false, [2, 2, 2, 9]],
  ["Minestrone", "Thick vegetable soup with beans and pasta", 60, true, [2, 2, 0, 6]],
  ["Gazpacho", "Cold soup of raw tomatoes, cucumber and peppers", 15, true, [2, 6, 1, 4]],
  ["Dan dan noodles", "Wheat noodles with spicy minced pork and sesame sauce", 30, false, [2, 2, 9, 8]],
  ["Pad thai", "Fried rice noodles with tamarind, egg and peanuts", 25, false, [6, 5, 3, 7]],
  ["Carbonara", "Spaghetti with egg, cheese and cured pork", 20, false, [0, 0, 1, 9]],
  ["Risotto", "Creamy rice, slowly cooked with mushrooms and cheese", 40, true, [1, 1, 0, 8]],
  ["Chana masala", "Chickpeas in a spicy tomato and onion sauce", 45, true, [1, 4, 7, 6]],
  ["Shakshuka", "Eggs poached in a sauce of tomatoes and peppers", 30, true, [2, 4, 4, 6]],
  ["Goulash", "Beef stew with onions and paprika", 150, false, [2, 1, 4, 9]],
  ["Ceviche", "Raw fish cured in lime juice with chili and onion", 25, false, [0, 9, 5, 5]],
  ["Falafel", "Fried balls of chickpeas and herbs", 40, true, [0, 1, 3, 6]],
  ["Tabbouleh", "Salad of parsley, bulgur, tomatoes and lemon", 20, true, [1, 7, 0, 3]],
  ["Papaya salad", "Spicy salad of green papaya, lime and fish sauce", 15, false, [4, 8, 9, 5]],
  ["Tiramisu", "Cold dessert of biscuits, coffee and sweet cream cheese", 30, true, [8, 0, 0, 1]],
  ["Lemon tart", "Baked pastry filled with sweet and sour lemon cream", 70, true, [8, 7, 0, 0]],
  ["Apple strudel", "Thin baked pastry rolled around apples and raisins", 80, true, [8, 3, 1, 0]],
  ["Mango sticky rice", "Sweet rice dessert with coconut milk and ripe mango", 45, true, [9, 2, 0, 1]],
];

async function loadSample() {
  const { models } = await get<{ models: { name: string }[] }>("/models");
  const model = models.find(({ name }) => name !== "*")?.name;
  const path = collectionPath(NAME);
  await send("PUT", path, {
    vectors: { taste: { size: 4, distance: "Euclid" }, text: model && { model } },
  });
  const points = DISHES.map(([name, description, minutes, vegetarian, taste], index) => {
    const text = `${name}: ${description}`;
    return {
      id: index + 1,
      vector: { taste, text: model && { text } },
      payload: { name, description, minutes, vegetarian },
    };
  });
  try {
    for (const field_name of ["name", "description"]) {
      const field_schema = { type: "text", scoring: true };
      await send("PUT", `${path}/index?wait=true`, { field_name, field_schema });
    }
    await send("PUT", `${path}/points`, { points });
  } catch (error) {
    // So that the offer remains, in place of an empty collection.
    await send("DELETE", path);
    throw error;
  }
}

/** Creates a small collection, and opens a search of it. */
export function SampleData() {
  const [, navigate] = useLocation();
  const load = useMutation({
    mutationFn: loadSample,
    onSuccess: () => navigate(searchPath(NAME, FIRST_QUESTION)),
  });
  return (
    <Stack align="center" gap="xs">
      <Button variant="light" loading={load.isPending} onClick={() => load.mutate()}>
        Try it with sample data
      </Button>
      <ErrorAlert error={load.error} />
    </Stack>
  );
}
